//! Which partitions a block builder of a cluster consumes.

/// The partitions of a block builder: those that it is assigned by its name, or as many as each has, by the number at the end of it.
pub fn assigned_partitions(
    config: &vivace_config::blocks::block_builder::BlockBuilder,
    host: &str,
) -> Result<Vec<u32>, String> {
    let instance = match config.instance_id.as_str() {
        "" => host,
        id => id,
    };
    if !config.assigned_partitions.is_empty() {
        let own = config.assigned_partitions.get(instance);
        let own = own.ok_or_else(|| {
            format!("block_builder.assigned_partitions has no partitions for {instance:?}")
        })?;
        let valid = own.iter().map(|partition| u32::try_from(*partition));
        let mut valid: Vec<u32> = valid.collect::<Result<_, _>>().map_err(|_| {
            format!("block_builder.assigned_partitions: {instance:?} has a negative partition")
        })?;
        valid.sort_unstable();
        valid.dedup();
        return Ok(valid);
    }
    let (_, number) = vivace_config::split_ordinal(instance).ok_or_else(|| {
        format!(
            "the block builder {instance:?} has no partitions: its instance ID must end with an ordinal, as in block-builder-0, or be listed in \
             block_builder.assigned_partitions; see block_builder.instance_id"
        )
    })?;
    let each = config.partitions_per_instance.max(1);
    let first = number.checked_mul(each);
    let last = first.and_then(|first| first.checked_add(each));
    match (first, last) {
        (Some(first), Some(last)) => Ok((first..last).collect()),
        _ => Err(format!(
            "the ordinal of block builder {instance:?} is too large"
        )),
    }
}

#[cfg(test)]
mod tests {
    use vivace_config::blocks::block_builder::BlockBuilder as Config;

    use super::assigned_partitions;

    #[test]
    fn partitions_follow_from_the_name() {
        let config = Config::default();
        assert_eq!(
            assigned_partitions(&config, "block-builder-3").unwrap(),
            [3]
        );
        let two = Config {
            partitions_per_instance: 2,
            instance_id: "builder-1".into(),
            ..Config::default()
        };
        assert_eq!(assigned_partitions(&two, "elsewhere").unwrap(), [2, 3]);
        for host in ["block-builder", "builder-x", "b-4294967295"] {
            let two = Config {
                instance_id: host.into(),
                ..two.clone()
            };
            assert!(
                assigned_partitions(&two, "").unwrap_err().contains(host),
                "{host}"
            );
        }
        let named = Config {
            assigned_partitions: [("a".to_owned(), vec![5, 1, 5]), ("b".to_owned(), vec![-1])]
                .into(),
            ..Config::default()
        };
        assert_eq!(assigned_partitions(&named, "a").unwrap(), [1, 5]);
        assert!(
            assigned_partitions(&named, "b")
                .unwrap_err()
                .contains("negative")
        );
        assert!(
            assigned_partitions(&named, "c-0")
                .unwrap_err()
                .contains("c-0")
        );
    }
}
