//! Instance selectors. The input is the selector's text.

use quorate::Selector;

use crate::Target;

pub(crate) static TARGET: Target = Target {
    name: "selector",
    seeds,
    run,
    is_protobuf: false,
};

fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "zone=fra-1",
        "version=1.2, metadata.tier=gold,metadata.é=a=b,",
        "subset=5,consumer=web-1",
    ];
    seeds.map(Vec::from).into()
}

fn run(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let Ok(selector) = text.parse::<Selector>() else {
        return false;
    };
    let named = [
        ("zone", selector.zone.clone()),
        ("version", selector.version.clone()),
        ("consumer", selector.consumer.clone()),
        ("subset", selector.subset.map(|size| size.to_string())),
    ];
    let named = named.into_iter();
    let named = named.filter_map(|(name, value)| Some(format!("{name}={}", value?)));
    let labels = selector.metadata.iter();
    let labels = labels.map(|(key, value)| format!("metadata.{key}={value}"));
    let terms: Vec<String> = named.chain(labels).collect();
    let given = text.split(',').filter(|term| !term.trim().is_empty());
    assert_eq!(terms.len(), given.count(), "a condition was dropped");
    assert_eq!(terms.join(",").parse(), Ok(selector));
    true
}
