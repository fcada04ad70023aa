//! The commands that need no server.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};

use clap::Parser;
use serde_json::Map;
use vivace_access::chain::Head;
use vivace_gateway::command::{Arguments, check_owner};

#[test]
fn root_creates_no_store_in_the_folder_of_another_user() {
    let folder = tempfile::tempdir().unwrap();
    if fs::metadata(&folder).unwrap().uid() == 0 {
        chown(&folder, Some(65534), None).unwrap();
    }
    let owner = fs::metadata(&folder).unwrap().uid();
    for store in [folder.path().to_owned(), folder.path().join("a/blocks")] {
        assert!(check_owner(&store, 0).unwrap_err().contains("sudo -u"));
        assert_eq!(check_owner(&store, owner), Ok(()));
    }
    assert_eq!(check_owner("/no/such/folder".as_ref(), 0), Ok(()));
}

#[test]
fn an_update_of_a_tenant_needs_its_status() {
    let parses = |line: &str| Arguments::try_parse_from(line.split(' ')).is_ok();
    assert!(parses("gateway tenant create shop"));
    assert!(parses("gateway tenant update shop --status active"));
    assert!(!parses("gateway tenant update shop"));
}

#[test]
fn rotated_audit_logs_verify_in_the_order_of_a_shell() {
    let (folder, mut head) = (tempfile::tempdir().unwrap(), Head::default());
    let path = |name: &str| folder.path().join(name).display().to_string();
    for name in ["log.10", "log.2", "log.1", "log"] {
        fs::write(path(name), head.append(&Map::new())).unwrap();
    }
    let command = ["gateway", "audit", "verify"].map(str::to_owned);
    let files = ["log", "log.1", "log.10", "log.2"].map(path);
    let arguments = Arguments::parse_from(command.into_iter().chain(files));
    let report = arguments.run(|| Err("no configuration".into())).unwrap();
    assert!(
        report.contains("4 lines from event 1 to event 4"),
        "{report}"
    );
}
