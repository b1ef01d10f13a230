//! Query results: sums, time series, pages, and whether they are complete.

use super::*;

fn last(service: &str, window_ms: u64) -> TrafficQuery {
    TrafficQuery {
        window_ms,
        ..query(service)
    }
}

/// Three clients, one on each node that is up, make 100 calls each per interval.
fn run(world: &mut World, intervals: u64) {
    for _ in 0..intervals {
        for client in 0..3 {
            world.report(
                client,
                "web",
                vec![calls_to("orders", "", counts(99, 1, 5))],
            );
        }
        world.intervals(1);
    }
}

#[test]
fn percentiles_come_from_the_merged_histogram() {
    let mut world = World::new();
    world.report(0, "web", vec![calls_to("orders", "", counts(980, 0, 10))]);
    world.report(1, "app", vec![calls_to("orders", "", counts(0, 20, 900))]);
    world.intervals(1);
    let page = world.query(query("orders"));
    assert!(page.partial.is_empty(), "{:?}", page.partial);
    let sum = total(&page);
    assert_eq!((sum.calls(), sum.error_ratio()), (1_000, Some(0.02)));
    for (quantile, millis) in [(0.5, 10.0), (0.98, 10.0), (0.99, 900.0)] {
        let found = sum.quantile(quantile).unwrap().as_secs_f64() * 1e3;
        assert!((found / millis - 1.0).abs() < 0.045, "{quantile}: {found}");
    }
    assert_eq!(sum.slower_than(Duration::from_millis(300)), 20);
    let used = sum.doubling_buckets().into_iter().filter(|one| one.1 > 0);
    assert_eq!(used.collect::<Vec<_>>(), [(1.0 / 64.0, 980), (1.0, 20)]);
}

#[test]
fn an_hour_is_kept_in_frames_that_widen_with_age() {
    let mut world = World::new();
    run(&mut world, 400);
    let hour = TrafficQuery {
        series: true,
        ..last("orders", 3_600_000)
    };
    let page = world.query(hour);
    let service = &page.services[0];
    let series = &service.rows[0].series;
    assert!(series.len() <= 100, "{}", series.len());
    assert!(series.windows(2).all(|two| two[0].to_ms == two[1].from_ms));
    let widths: Vec<_> = series.iter().map(|one| one.to_ms - one.from_ms).collect();
    assert_eq!((widths[0], widths[widths.len() - 1]), (60_000, INTERVAL));
    let covered = service.to_ms - service.from_ms;
    assert!((3_600_000..3_660_000).contains(&covered));
    assert_eq!(total(&page).calls(), covered / INTERVAL * 300);
    world.intervals(367);
    assert_eq!(world.nodes[0].replica.history_bytes(), 0);
}

#[test]
fn a_start_time_excludes_every_call_before_it() {
    let mut world = World::new();
    let since_ms = world.now;
    world.intervals(1);
    // It arrives later, but covers the interval that includes the start.
    world.report(0, "web", vec![calls_to("orders", "", counts(0, 7, 5))]);
    world.intervals(1);
    run(&mut world, 2);
    let page = world.query(TrafficQuery {
        since_ms,
        ..query("orders")
    });
    assert_eq!((total(&page).calls(), total(&page).errors()), (600, 6));
}

#[test]
fn history_survives_a_rolling_restart() {
    let mut world = World::new();
    run(&mut world, 50);
    for node in 0..3 {
        world.nodes[node].is_up = false;
        run(&mut world, 2);
        world.nodes[node] = Node::new(world.now);
        for _ in 0..3 {
            run(&mut world, 1);
            let page = world.query(last("orders", 300_000));
            assert_eq!((total(&page).calls(), page.partial.len()), (9_000, 0));
        }
    }
    assert_eq!(total(&world.query(last("orders", 900_000))).calls(), 19_500);
}

#[test]
fn a_replica_that_missed_batches_says_so_until_it_has_fetched_them() {
    let mut world = World::new();
    run(&mut world, 2);
    world.nodes[0].is_up = false;
    run(&mut world, 2);
    world.nodes[0].is_up = true;
    world.tick();
    let alone = |world: &mut World| {
        (world.nodes[1].is_up, world.nodes[2].is_up) = (false, false);
        let page = world.query(query("orders"));
        (world.nodes[1].is_up, world.nodes[2].is_up) = (true, true);
        (total(&page).calls(), page.partial.len())
    };
    assert_eq!(alone(&mut world), (600, 1));
    world.intervals(2);
    assert_eq!(alone(&mut world), (1_200, 0));
}

#[test]
fn another_replica_serves_while_a_session_node_does_not_reach_the_primary() {
    let mut world = World::new();
    world.broken_link = Some((2, 0));
    run(&mut world, 3);
    let page = world.query(query("orders"));
    assert_eq!((total(&page).calls(), page.partial.len()), (900, 0));
}

#[test]
fn neighbours_are_callers_and_callees_only() {
    let mut world = World::new();
    let calls = [
        ("web", "orders"),
        ("orders", "db"),
        ("web", "db"),
        ("web", "ads"),
    ];
    for (client, (caller, service)) in (0..).zip(calls) {
        world.report(client, caller, vec![calls_to(service, "", counts(1, 0, 1))]);
    }
    world.intervals(1);
    let graph = view::Graph::from(world.query(TrafficQuery {
        neighbours: true,
        by_caller: true,
        ..query("orders")
    }));
    let dot = dot::render(&graph);
    let edges = dot.lines().filter_map(|line| line.split_once(" [label"));
    let expected = [
        r#"  "shop/orders" -> "shop/db""#,
        r#"  "shop/web" -> "shop/orders""#,
    ];
    assert_eq!(edges.map(|edge| edge.0).collect::<Vec<_>>(), expected);
}

#[test]
fn pages_list_each_service_once_when_replicas_share_the_slots() {
    let mut world = World::new();
    let names: Vec<_> = (100..150).map(|number| format!("s{number}")).collect();
    let traffic = names.iter().map(|name| calls_to(name, "", counts(1, 0, 1)));
    world.report(0, "web", traffic.collect());
    world.intervals(1);
    for (number, node) in (0..).zip(&mut world.nodes) {
        node.replica.keep(&NODES, |slot| slot % 3 == number);
    }
    let (mut listed, mut after) = (Vec::new(), None);
    loop {
        let page = world.query(TrafficQuery {
            limit: 7,
            after,
            ..query("")
        });
        assert!(page.services.len() <= 7 && page.partial.is_empty());
        listed.extend(
            page.services
                .into_iter()
                .map(|one| one.service.unwrap().name),
        );
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(listed, names);
    world.nodes[2].is_up = false;
    assert!(world.query(query("")).partial[0].contains("341 of 1024 slots"));
}

#[test]
fn times_are_translated_to_the_clock_of_the_reader() {
    let mut world = World::new();
    run(&mut world, 5);
    let (day, slots) = (86_400_000, [key("orders").slot().number().into()]);
    let read = |replica: &Replica, clock_ms| {
        let query = Query::of_evidence(
            &key("orders"),
            Period::Within(Duration::from_secs(45)),
            clock_ms,
        );
        let service = replica
            .select(&query, &slots, clock_ms)
            .answer()
            .services
            .remove(0);
        let row = &service.rows[0];
        (
            row.counts.as_ref().unwrap().calls(),
            clock_ms - service.to_ms,
            clock_ms - row.series[0].from_ms,
        )
    };
    let expected = read(&world.nodes[0].replica, world.now);
    assert_eq!(read(&world.nodes[0].replica, world.now + day), expected);
    assert_eq!(read(&world.nodes[0].replica, world.now - day), expected);

    // A replica whose clock is a day behind fetches the history.
    let mut behind = Node::new(world.now - day - 3 * INTERVAL).replica;
    behind.at(world.now - day).await_batches(&[]);
    (0..11).for_each(|_| behind.await_batches(&[7]));
    world.intervals(2);
    let expected = total(&world.query(TrafficQuery {
        window_ms: 600_000,
        ..query("orders")
    }));
    let slots = behind.at(world.now - day).take_incomplete();
    let page = world.nodes[0].replica.fetch(&TrafficFetch {
        slots: slots.clone(),
        after: None,
    });
    behind.install(&slots, page);
    world
        .nodes
        .iter_mut()
        .skip(1)
        .for_each(|node| node.is_up = false);
    world.nodes[0].replica = behind;
    assert_eq!(
        total(&world.query(TrafficQuery {
            window_ms: 600_000,
            ..query("orders")
        })),
        expected
    );
}
