//! Prepares what is needed to try a service in `roadstead dev`: two users with keys, a genesis, and
//! example commands.

use crate::failure::Failure;
use roadstead_base::keys::SecretKey;
use roadstead_config::genesis_sha256;
use std::{collections::BTreeMap, fs, path::Path};

const USERS: [&str; 2] = ["alice.key", "bob.key"];

/// Makes what is not there yet. Returns the lines that name each group's genesis.
pub(super) fn prepare(
    dir: &Path,
    service: &str,
    groups: impl Iterator<Item = i32>,
) -> Result<BTreeMap<i32, String>, Failure> {
    fs::create_dir_all(dir).map_err(|error| Failure::of_file(dir, &error))?;
    let mut lines = BTreeMap::new();
    for group in groups {
        let Some(new) = genesis(dir, service, group)? else { break };
        let (name, file) = (file_name(group), dir.join(file_name(group)));
        let text = if file.exists() {
            fs::read_to_string(&file)
        } else {
            fs::write(&file, &new).map(|()| new)
        };
        let hash = genesis_sha256(&text.map_err(|error| Failure::of_file(&file, &error))?);
        lines.insert(group, format!("genesis = \"../{name}\"\ngenesis_sha256 = \"{hash}\"\n"));
    }
    Ok(lines)
}

/// Deletes what [`prepare`] has made for these groups.
pub(super) fn clear(dir: &Path, groups: &[roadstead_config::GroupConfig]) {
    for group in groups.iter().filter(|group| group.service != roadstead_services::DEFAULT) {
        for name in USERS.into_iter().chain([&*file_name(group.id.get())]) {
            let _ = fs::remove_file(dir.join(name)); // not every service has each
        }
    }
}

/// `DIR` stands for the cluster's folder.
pub(super) fn to_try(service: &str) -> [&'static str; 2] {
    match service {
        "contract" => [
            "contract deploy docs/examples/services/Token.json Gold 1000 --from DIR/alice.key",
            "log show --group 1",
        ],
        "utxo" => ["utxo transfer DIR/bob.key=30 --from DIR/alice.key", "utxo wallet DIR/bob.key"],
        "ledger" => ["ledger create ship --amount 100 --from DIR/alice.key", "ledger list"],
        _ => ["kv put hello world --group 1", "kv get hello --group 1"],
    }
}

fn file_name(group: i32) -> String {
    format!("genesis-{group}.toml")
}

#[cfg_attr(not(feature = "evm"), expect(unused_variables, reason = "only chains differ by group"))]
fn genesis(dir: &Path, service: &str, group: i32) -> Result<Option<String>, Failure> {
    let coins = |file: &Path| {
        let key = if file.exists() { SecretKey::load(file) } else { SecretKey::create(file) }?;
        Ok(format!("\"{}\" = 1000000\n", key.public()))
    };
    Ok(match service {
        #[cfg(feature = "evm")]
        "contract" => Some(chain(dir, group)?),
        "utxo" => Some(balances(dir, coins)?),
        // Its users have keys, and nothing else yet.
        "ledger" => balances(dir, coins).map(|_| None)?,
        _ => None,
    })
}

#[cfg(feature = "evm")]
#[expect(clippy::disallowed_methods, reason = "the first block has a date")]
fn chain(dir: &Path, group: i32) -> Result<String, Failure> {
    use roadstead_services::contract::Wallet;
    let balances = balances(dir, |file| {
        let wallet = if file.exists() { Wallet::load(file) } else { Wallet::create(file) }?;
        Ok(format!("\"{}\" = \"{}\"\n", wallet.address(), 10_u128.pow(24)))
    })?;
    let (id, now) =
        (7400 + i64::from(group), std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
    let rules = format!("chain_id = {id}\nhard_fork = \"osaka\"\ntimestamp = {now}\n");
    Ok([&rules, &balances, include_str!("multicall3.toml")].join("\n"))
}

fn balances(
    dir: &Path,
    line: impl Fn(&Path) -> Result<String, Failure>,
) -> Result<String, Failure> {
    USERS
        .iter()
        .try_fold("[balances]\n".to_owned(), |text, user| Ok(text + &line(&dir.join(user))?))
}
