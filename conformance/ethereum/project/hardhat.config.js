import { resolve } from "node:path";
import ignition from "@nomicfoundation/hardhat-ignition";
import { configVariable } from "hardhat/config";

// Without a path Hardhat downloads the compiler. Ignition builds with the profile `production`.
const compiler = { version: "0.8.39", path: resolve("node_modules/solc/soljson.js") };

export default {
  plugins: [ignition],
  solidity: {
    profiles: { default: compiler, production: compiler },
    npmFilesToBuild: ["@openzeppelin/contracts/proxy/ERC1967/ERC1967Proxy.sol"],
  },
  networks: { chain: { type: "http", url: configVariable("CHAIN_URL"), accounts: [configVariable("CHAIN_KEY")] } },
};
