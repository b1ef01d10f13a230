use super::*;

fn registered(app: &str, fields: Value) -> (Instance, Value) {
    let mut given = json!({"app": app, "hostName": "one", "ipAddr": "::1", "port": {"$": 80}, "dataCenterInfo": {"name": "MyOwn"}});
    given
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    let service = service_name(app);
    let instance = Registration::read(&service, &given, 0)
        .unwrap()
        .into_instance();
    instance.validate().unwrap();
    let listed = Registration::of(&service, &instance).document(&service, "ADDED");
    (instance, listed)
}

#[test]
fn a_lease_outlasts_late_heartbeats_and_is_listed_as_stated() {
    for (duration, renewal, ttl) in [
        (90, 30, 90),
        (5, 5, 10),
        (10, 5, 15),
        (20, 30, 40),
        (7_200, 30, 3_600),
    ] {
        let (instance, listed) = registered(
            "web",
            json!({"leaseInfo": {"durationInSecs": duration, "renewalIntervalInSecs": renewal}}),
        );
        assert_eq!(instance.ttl.as_duration().as_secs(), ttl);
        assert_eq!(listed["leaseInfo"]["durationInSecs"], duration);
    }
    let (_, listed) = registered(
        "web",
        json!({"leaseInfo": {"durationInSecs": u64::MAX, "renewalIntervalInSecs": u64::MAX}}),
    );
    assert_eq!(listed["leaseInfo"]["durationInSecs"], i32::MAX);
}

#[test]
fn any_application_is_listed_by_its_name() {
    for app in ["web", "Mail Service", "订单", "Größe", "${app}"] {
        assert_eq!(registered(app, json!({})).1["app"], app.to_uppercase());
        assert!(is_own_vip(
            &service_name(app),
            &format!("{app}, {app}.eu:80")
        ));
    }
}

#[test]
fn an_escaped_name_takes_no_calls_of_another_service() {
    for name in ["web,orders", "orders ", "orderſ"] {
        let service = crate::name::escape(name);
        assert_eq!(vip_name(&service), service);
        assert!(!is_own_vip(&service, name));
    }
}

#[test]
fn a_large_weight_saturates() {
    for (stated, weight) in [("0", 100), ("x", 100), ("3", 300), ("70000", u16::MAX)] {
        assert_eq!(
            registered("web", json!({"metadata": {"weight": stated}}))
                .0
                .weight,
            weight
        );
    }
}
