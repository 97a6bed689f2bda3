//! Signatures of transactions: ECDSA on secp256k1. Source: Ethereum's yellow paper, appendix F.

use super::{About, Address, B256, Data, Message, Refusal};
use alloy_consensus::{SignableTransaction, TxEip1559, TxEnvelope};
use alloy_eips::{Decodable2718, Encodable2718};
use alloy_primitives::Signature;
use roadstead_base::{keys, keys::KeyError};
use secp256k1::{
    PublicKey, SECP256K1, SecretKey,
    ecdsa::{RecoverableSignature, RecoveryId},
};
use std::path::Path;

/// Decodes a transaction.
///
/// # Errors
/// Fails unless the transaction has type 0, 1 or 2 and is canonically encoded, which makes its hash
/// unique.
pub fn envelope(bytes: &[u8]) -> Result<TxEnvelope, Refusal> {
    let decoded = TxEnvelope::decode_2718_exact(bytes).map_err(|_| Refusal::Type)?;
    let is_known = decoded.is_legacy() || decoded.is_eip2930() || decoded.is_eip1559();
    if is_known && decoded.encoded_2718() == bytes { Ok(decoded) } else { Err(Refusal::Type) }
}

/// Recovers the sender's address from the signature.
pub fn sender(transaction: &TxEnvelope) -> Option<Address> {
    let signature = Some(transaction.signature()).filter(|it| it.normalize_s().is_none())?;
    let parity = if signature.v() { RecoveryId::One } else { RecoveryId::Zero };
    let signature = RecoverableSignature::from_compact(&signature.as_bytes()[..64], parity).ok()?;
    let hash = secp256k1::Message::from_digest(transaction.signature_hash().0);
    SECP256K1.recover_ecdsa(hash, &signature).ok().map(address)
}

fn address(key: PublicKey) -> Address {
    Address::from_raw_public_key(&key.serialize_uncompressed()[1..])
}

/// An account's private key. Its file contains `0x` and 64 hexadecimal digits, which other wallets
/// can import.
#[derive(Clone)]
pub struct Wallet(SecretKey);

impl Wallet {
    /// Generates a random key.
    ///
    /// # Errors
    /// Fails if the system's random number generator is unavailable.
    pub fn generate() -> Result<Self, KeyError> {
        loop {
            if let Some(wallet) = Self::from_bytes(keys::random()?) {
                return Ok(wallet);
            }
        }
    }

    /// Creates a wallet from a private key. Returns `None` if the key is 0 or not below the curve
    /// order.
    pub fn from_bytes(secret: [u8; 32]) -> Option<Self> {
        SecretKey::from_byte_array(secret).ok().map(Self)
    }

    /// Generates a key and saves it to a file that only its owner can read.
    ///
    /// # Errors
    /// Fails if the file already exists or cannot be written.
    pub fn create(file: &Path) -> Result<Self, KeyError> {
        let wallet = Self::generate()?;
        keys::write_secret(file, &B256::from(wallet.0.secret_bytes()).to_string()).map(|()| wallet)
    }

    /// Loads a key from a file.
    ///
    /// # Errors
    /// Fails if other users can read the file, or if it does not contain a valid key.
    pub fn load(file: &Path) -> Result<Self, KeyError> {
        let secret = keys::read_secret(file)?.trim().parse::<B256>().ok();
        secret
            .and_then(|it| Self::from_bytes(it.0))
            .ok_or_else(|| KeyError::NoWallet(file.to_owned()))
    }

    /// Returns the account's address.
    pub fn address(&self) -> Address {
        address(self.0.public_key(SECP256K1))
    }

    /// Signs a type 2 transaction that pays the minimum gas price.
    pub fn sign(&self, group: &About, nonce: u64, message: Message) -> Data {
        self.sign_with(group, nonce, message, None)
    }

    /// Like [`Self::sign`], but with a randomized signature, so that each result has a hash of its
    /// own. If two programs make equal payments with one nonce, one of them is refused. With
    /// [`Self::sign`] they would send the same transaction, and both would see it succeed.
    ///
    /// # Errors
    /// Fails if the system's random number generator is unavailable.
    pub fn sign_unique(
        &self,
        group: &About,
        nonce: u64,
        message: Message,
    ) -> Result<Data, KeyError> {
        Ok(self.sign_with(group, nonce, message, Some(keys::random()?)))
    }

    fn sign_with(
        &self,
        group: &About,
        nonce: u64,
        message: Message,
        entropy: Option<[u8; 32]>,
    ) -> Data {
        let transaction = TxEip1559 {
            chain_id: group.chain_id,
            nonce,
            gas_limit: message.gas.unwrap_or(group.gas_limit),
            max_fee_per_gas: group.base_fee.into(),
            to: message.to.into(),
            value: message.value,
            input: message.data,
            ..TxEip1559::default()
        };
        let hash = secp256k1::Message::from_digest(transaction.signature_hash().0);
        let signature = match &entropy {
            Some(it) => SECP256K1.sign_ecdsa_recoverable_with_noncedata(hash, &self.0, it),
            None => SECP256K1.sign_ecdsa_recoverable(hash, &self.0),
        };
        let (parity, bytes) = signature.serialize_compact();
        let signature = Signature::from_bytes_and_parity(&bytes, parity == RecoveryId::One);
        TxEnvelope::from(transaction.into_signed(signature)).encoded_2718().into()
    }
}
