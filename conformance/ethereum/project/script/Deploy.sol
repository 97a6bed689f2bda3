// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

interface Vm {
    function startBroadcast() external;
}

contract Counter {
    uint256 public total;

    event Added(uint256 value);

    function add(uint256 value) external {
        total += value;
        emit Added(value);
    }

    function less(uint256 value) external view returns (uint256) {
        require(value <= total, "too much");
        return total - value;
    }
}

contract Deploy {
    function run() external {
        Vm(address(uint160(uint256(keccak256("hevm cheat code"))))).startBroadcast();
        Counter counter = new Counter{salt: "salt"}();
        for (uint256 value = 1; value <= 5; value++) counter.add(value);
    }
}
