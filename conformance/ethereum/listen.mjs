// Prints the value of each event of a counter, as ethers gets it: listen.mjs URL ADDRESS
import { Contract, JsonRpcProvider, WebSocketProvider } from "ethers";

const [url, address] = process.argv.slice(2);
const provider = url.startsWith("ws") ? new WebSocketProvider(url) : new JsonRpcProvider(url);
// ethers throws if an event comes before it knows the chain.
await provider.getNetwork();
await new Contract(address, ["event Added(uint256)"], provider).on("Added", (value) => console.log(`${value}`));
