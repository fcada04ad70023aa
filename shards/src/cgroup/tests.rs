//! Trees as machines and containers show them.

use std::collections::BTreeMap;

use super::*;

/// Limits out of the two texts of `/proc` and other files.
fn limits(groups: &str, mounts: &str, files: &[(&str, &str)]) -> (Option<u64>, Option<u64>) {
    let mut all: BTreeMap<&str, &str> = files.iter().copied().collect();
    all.insert("/proc/self/cgroup", groups);
    all.insert("/proc/self/mountinfo", mounts);
    let read = |path: &Path| all.get(path.to_str()?).map(|text| (*text).to_owned());
    let limits = Limits::read(&read);
    (limits.cpu.map(|quota| quota.0), limits.memory)
}

const UNIFIED: &str = "\
22 1 252:1 / / rw,relatime shared:1 - ext4 /dev/vda1 rw
30 23 0:26 / /sys/fs/cgroup rw,nosuid,nodev,noexec,relatime shared:9 - cgroup2 cgroup2 rw,nsdelegate,memory_recursiveprot
";

#[test]
fn a_service_of_systemd_has_what_its_slices_leave() {
    let groups = "0::/system.slice/vivace.service\n";
    let none = [
        ("/sys/fs/cgroup/system.slice/cpu.max", "max 100000\n"),
        (
            "/sys/fs/cgroup/system.slice/vivace.service/cpu.max",
            "max 100000\n",
        ),
        (
            "/sys/fs/cgroup/system.slice/vivace.service/memory.max",
            "max\n",
        ),
    ];
    assert_eq!(limits(groups, UNIFIED, &none), (None, None));
    let own = [
        ("/sys/fs/cgroup/system.slice/cpu.max", "max 100000\n"),
        (
            "/sys/fs/cgroup/system.slice/vivace.service/cpu.max",
            "150000 100000\n",
        ),
        (
            "/sys/fs/cgroup/system.slice/vivace.service/memory.max",
            "536870912\n",
        ),
    ];
    assert_eq!(limits(groups, UNIFIED, &own), (Some(1500), Some(512 << 20)));
    let above = [
        ("/sys/fs/cgroup/system.slice/cpu.max", "50000 100000\n"),
        ("/sys/fs/cgroup/system.slice/memory.max", "1000\n"),
        own[1],
        own[2],
    ];
    assert_eq!(limits(groups, UNIFIED, &above), (Some(500), Some(1000)));
}

#[test]
fn a_container_with_its_own_namespace_sees_its_group_as_the_root() {
    let mounts = "\
1043 1034 0:125 / / rw,relatime master:372 - overlay overlay rw,lowerdir=/var/lib/a:/var/lib/b
1049 1045 0:26 / /sys/fs/cgroup ro,nosuid,nodev,noexec,relatime - cgroup2 cgroup rw,nsdelegate
";
    let files = [
        ("/sys/fs/cgroup/cpu.max", "200000 100000\n"),
        ("/sys/fs/cgroup/memory.max", "1073741824\n"),
    ];
    assert_eq!(
        limits("0::/\n", mounts, &files),
        (Some(2000), Some(1 << 30))
    );
    // Moved out of the namespace's root: the nearest that can be seen.
    assert_eq!(
        limits("0::/../init\n", mounts, &files),
        (Some(2000), Some(1 << 30))
    );
}

#[test]
fn a_container_without_one_is_told_the_machines_path() {
    let id = "kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod7.slice/cri-containerd-4f.scope";
    let groups = format!("0::/{id}\n");
    let mounts = format!(
        "1049 1045 0:26 /{id} /sys/fs/cgroup ro,nosuid,nodev,noexec,relatime master:9 - cgroup2 cgroup rw\n"
    );
    let files = [("/sys/fs/cgroup/cpu.max", "25000 100000\n")];
    assert_eq!(limits(&groups, &mounts, &files), (Some(250), None));
    // The same, where the mount says that its root is another view's.
    let mounts = "1049 1045 0:26 /../../.. /sys/fs/cgroup ro - cgroup2 cgroup rw\n";
    assert_eq!(limits(&groups, mounts, &files), (Some(250), None));
}

const VERSION_1: &str = "\
24 19 0:20 / /sys/fs/cgroup ro,nosuid,nodev,noexec shared:8 - tmpfs tmpfs ro,mode=755
25 24 0:21 / /sys/fs/cgroup/systemd rw,nosuid shared:9 - cgroup cgroup rw,xattr,name=systemd
29 24 0:25 / /sys/fs/cgroup/memory rw,nosuid shared:12 - cgroup cgroup rw,memory
31 24 0:27 / /sys/fs/cgroup/cpuset rw,nosuid shared:13 - cgroup cgroup rw,cpuset
33 24 0:29 / /sys/fs/cgroup/cpu,cpuacct rw,nosuid shared:14 - cgroup cgroup rw,cpu,cpuacct
";

#[test]
fn version_1_has_a_tree_for_each_controller() {
    let groups = "\
12:cpuset:/
11:cpu,cpuacct:/system.slice/vivace.service
10:memory:/system.slice/vivace.service
1:name=systemd:/system.slice/vivace.service
0::/system.slice/vivace.service
";
    let cpu = "/sys/fs/cgroup/cpu,cpuacct/system.slice/vivace.service";
    let (quota, period) = (
        format!("{cpu}/cpu.cfs_quota_us"),
        format!("{cpu}/cpu.cfs_period_us"),
    );
    let memory = "/sys/fs/cgroup/memory/system.slice/vivace.service/memory.limit_in_bytes";
    let files = |quota_text| {
        [
            ("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n"),
            ("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n"),
            (quota.as_str(), quota_text),
            (period.as_str(), "50000\n"),
            (
                "/sys/fs/cgroup/memory/memory.limit_in_bytes",
                "9223372036854771712\n",
            ),
            (memory, "268435456\n"),
        ]
    };
    let found = |quota| limits(groups, VERSION_1, &files(quota));
    assert_eq!(found("150000\n"), (Some(3000), Some(256 << 20)));
    assert_eq!(found("-1\n"), (None, Some(256 << 20)));
}

#[test]
fn a_container_of_version_1_sees_its_own_part() {
    let groups = "\
4:cpu,cpuacct:/docker/0f3d
3:memory:/docker/0f3d
";
    let mounts = "\
700 690 0:29 /docker/0f3d /sys/fs/cgroup/cpu,cpuacct ro,nosuid master:14 - cgroup cgroup rw,cpu,cpuacct
701 690 0:25 /docker/0f3d /sys/fs/cgroup/memory ro,nosuid master:12 - cgroup cgroup rw,memory
";
    let files = [
        ("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "400000"),
        ("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000"),
        ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "1000000"),
    ];
    assert_eq!(
        limits(groups, mounts, &files),
        (Some(4000), Some(1_000_000))
    );
}

#[test]
fn both_versions_may_be_there() {
    let groups = "\
4:memory:/
2:cpuacct:/
1:cpu:/limited
0::/
";
    let mounts = "\
33 32 0:30 / /sys/fs/cgroup/cpu rw,relatime - cgroup cgroup rw,cpu
36 32 0:33 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory
42 32 0:39 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw
";
    let files = [
        ("/sys/fs/cgroup/cpu/limited/cpu.cfs_quota_us", "100000"),
        ("/sys/fs/cgroup/cpu/limited/cpu.cfs_period_us", "100000"),
    ];
    assert_eq!(limits(groups, mounts, &files), (Some(1000), None));
}

#[test]
fn odd_texts_are_no_limits() {
    let file = |text| [("/sys/fs/cgroup/cpu.max", text)];
    for text in [
        "",
        "max",
        "100000",
        "x 100000",
        "100000 0",
        "1 2 3",
        "-5 100000",
    ] {
        assert_eq!(
            limits("0::/\n", UNIFIED, &file(text)),
            (None, None),
            "{text}"
        );
    }
    assert_eq!(limits("", UNIFIED, &file("100000 100000")), (None, None));
    assert_eq!(limits("0::/\n", "", &file("100000 100000")), (None, None));
    assert_eq!(limits("nonsense", "a b - cgroup2", &[]), (None, None));
    let spaced = r"30 23 0:26 / /my\040groups rw - cgroup2 cgroup2 rw";
    let files = [("/my groups/cpu.max", "100000 100000")];
    assert_eq!(limits("0::/", spaced, &files), (Some(1000), None));
}

#[test]
fn a_quota_is_worth_its_whole_cpus() {
    let whole = |thousandths| Quota(thousandths).whole_cpus();
    assert_eq!([0, 1, 999, 1000, 1999, 2000].map(whole), [1, 1, 1, 1, 1, 2]);
    assert_eq!(Quota(1500).to_string(), "1.5");
    assert_eq!(Quota(2000).to_string(), "2");
}

/// A container's view of version 2, with these files in its group.
fn container<'a>(files: &'a [(&str, &str)]) -> impl Fn(&Path) -> Option<String> + 'a {
    move |path| match path.to_str()? {
        "/proc/self/cgroup" => Some("0::/\n".to_owned()),
        "/proc/self/mountinfo" => {
            Some("1 0 0:27 / /sys/fs/cgroup ro - cgroup2 cgroup rw\n".to_owned())
        }
        path => {
            let name = path.strip_prefix("/sys/fs/cgroup/")?;
            let found = files.iter().find(|(known, _)| *known == name);
            found.map(|(_, text)| (*text).to_owned())
        }
    }
}

#[test]
fn throttling_is_read_where_the_quota_is() {
    let stat = Throttling::file(&container(&[("cpu.max", "200000 100000\n")]));
    assert_eq!(stat, Some("/sys/fs/cgroup/cpu.stat".into()));
    assert_eq!(
        Throttling::file(&container(&[("cpu.max", "max 100000\n")])),
        None
    );
    let expected = Throttling {
        periods: 40,
        throttled_periods: 7,
        throttled: Duration::from_millis(1500),
    };
    for text in [
        "usage_usec 9\nnr_periods 40\nnr_throttled 7\nthrottled_usec 1500000\n",
        "nr_periods 40\nnr_throttled 7\nthrottled_time 1500000000\n",
    ] {
        assert_eq!(Throttling::parse(text), expected);
    }
}

#[test]
fn the_weight_tells_the_request() {
    for (weight, cpus, expected) in [
        ("39", 1, true),
        ("100", 1, true),
        ("157", 4, true),
        ("303", 4, true),
        ("157", 56, false),
        ("303", 56, false),
        ("1", 4, false),
    ] {
        let found = requests(&container(&[("cpu.weight", weight)]), cpus);
        assert_eq!(found, Some(expected), "{weight} {cpus}");
    }
    assert_eq!(requests(&container(&[]), 4), None);
}

#[test]
fn the_least_of_all_memory_limits_counts() {
    for (max, high) in [("max", "512"), ("900", "512"), ("512", "max")] {
        let files = [
            ("/sys/fs/cgroup/memory.max", max),
            ("/sys/fs/cgroup/memory.high", high),
        ];
        assert_eq!(limits("0::/", UNIFIED, &files).1, Some(512));
    }
    let mounts = "30 20 0:26 /ecs/task/container /memory ro - cgroup cgroup rw,memory";
    let files = [
        ("/memory/memory.limit_in_bytes", "9223372036854771712\n"),
        (
            "/memory/memory.stat",
            "cache 1\nhierarchical_memory_limit 512\nhierarchical_memsw_limit 2\n",
        ),
    ];
    assert_eq!(
        limits("9:memory:/ecs/task/container", mounts, &files).1,
        Some(512)
    );
}
