//! The splitting of files. `tests/governance/test_catalog.py` tests the rest through a server.

use super::file::read;

fn texts(file: &str) -> Vec<String> {
    let sources = read(file, "default", |_| None).unwrap();
    sources.into_iter().map(|source| source.text).collect()
}

fn problems(file: &str) -> String {
    let error = read(file, "default", |_| None).err().unwrap();
    error.message().to_owned()
}

#[test]
fn separators_and_empty_documents_are_not_part_of_a_text() {
    let file = "\n---\nservice: a\n\n--- \n# nothing\n---\n\n# b\nservice: b\n---\n# end\n";
    assert_eq!(texts(file), ["service: a\n", "# b\nservice: b\n"]);
    assert_eq!(texts("# a\n---\nservice: a"), ["# a\n---\nservice: a\n"]);
    assert_eq!(texts("--- {service: a}\n--- {service: b}").len(), 2);
}

#[test]
fn a_problem_has_its_line_in_the_file() {
    for file in [
        "service: a\n---\n\nservice: b\nwrong: 1\n",
        "service: a\r\n---\r\n\r\nservice: b\r\nwrong: 1\r\n",
        "[\n{\"service\": \"a\"},\n\n{\"service\": \"b\",\n\"wrong\": 1}]",
    ] {
        assert!(problems(file).starts_with("line 5: wrong"), "{file}");
    }
    assert!(problems("service: a\n---\nservice: default/a").contains("already has a document"));
    assert!(problems("[{},\n]").starts_with("line 2: the JSON array is invalid"));
    assert!(problems("# only this\n---\n").contains("no policy document"));
}

#[test]
fn many_problems_fit_into_a_grpc_status() {
    let message = problems(&"wrong: 1\n---\n".repeat(500));
    assert!(message.len() < 5 << 10 && message.ends_with("more problems"));
}
