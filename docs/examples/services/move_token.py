"""Deploys the contract and transfers tokens with web3.py: python move_token.py URL KEY-FILE"""

import json
import sys
from pathlib import Path

from web3 import Account, Web3
from web3.exceptions import ContractLogicError
from web3.middleware import SignAndSendRawMiddlewareBuilder

url, key_file = sys.argv[1:]
alice, bob = Account.from_key(Path(key_file).read_text().strip()), Account.create()
w3 = Web3(Web3.HTTPProvider(url))
w3.middleware_onion.inject(SignAndSendRawMiddlewareBuilder.build(alice), layer=0)
w3.eth.default_account = alice.address
built = json.loads(Path(__file__).with_name("Token.json").read_text())

Token = w3.eth.contract(abi=built["abi"], bytecode=built["bytecode"])
deployed = w3.eth.wait_for_transaction_receipt(Token.constructor("Gold", 1000).transact())
token = Token(deployed.contractAddress)
receipt = w3.eth.wait_for_transaction_receipt(token.functions.transfer(bob.address, 25).transact())

assert token.functions.balanceOf(bob.address).call() == 25
assert w3.eth.get_block(receipt.blockNumber, True).transactions[0]["from"] == alice.address
assert [it.args.value for it in token.events.Transfer.get_logs(from_block=deployed.blockNumber)] == [1000, 25]
try:
    token.functions.transfer(bob.address, 976).transact()
    sys.exit("more was sent than there is")
except ContractLogicError as error:
    assert "balance too low" in error.message
print(f"{bob.address} has 25 of {token.address}, since block {receipt.blockNumber}")
