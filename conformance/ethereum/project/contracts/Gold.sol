// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ERC20Upgradeable} from "@openzeppelin/contracts-upgradeable/token/ERC20/ERC20Upgradeable.sol";

contract Gold is ERC20Upgradeable {
    function initialize(uint256 supply) external initializer {
        __ERC20_init("Gold", "GLD");
        _mint(msg.sender, supply);
    }
}
