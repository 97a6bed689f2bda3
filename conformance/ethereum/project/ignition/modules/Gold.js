import { buildModule } from "@nomicfoundation/hardhat-ignition/modules";

export default buildModule("Gold", (m) => {
  const code = m.contract("Gold");
  const proxy = m.contract("ERC1967Proxy", [code, m.encodeFunctionCall(code, "initialize", [1000])]);
  const token = m.contractAt("Gold", proxy, { id: "Token" });
  m.call(token, "transfer", [code, 25]);
  return { token };
});
