//! The problems that a service's calls show.

use quorate_alert::Problem;
use quorate_traffic::view::{CallProblem, Figures, Row, percent};

/// From this share of failed calls on, a service is out of order.
const OUTAGE: f64 = 0.5;

const CHECK_CALLS: &str =
    "see which callers and instances fail in the service's traffic ('quorate top')";
const CHECK_POLICY: &str = "check the caller lists and limits of the service's policy";
const CHECK_INSTANCE: &str = "read the instance's log, and restart it or take it out of service";

/// The problems of a service's `total`, and of the rows of its `instances`.
pub fn call_problems(total: Option<&Figures>, instances: &[Row]) -> Vec<Problem> {
    Vec::from_iter(
        total
            .and_then(of_service)
            .into_iter()
            .chain(of_instances(instances)),
    )
}

fn of_service(total: &Figures) -> Option<Problem> {
    let text = total.problem_text()?;
    Some(match total.problem? {
        CallProblem::Refused => Problem::warning("calls_refused", text, CHECK_POLICY),
        problem => Problem {
            outage: problem == CallProblem::Unsuccessful || total.error_ratio >= Some(OUTAGE),
            ..Problem::warning("calls_failing", text, CHECK_CALLS)
        },
    })
}

/// Names the worst of the instances that do worse than the others.
fn of_instances(instances: &[Row]) -> Option<Problem> {
    let outliers = || instances.iter().filter(|row| row.is_outlier);
    let lost = |row: &Row| row.figures.unsuccessful_ratio().unwrap_or(0.0);
    let worst = outliers().max_by(|left, right| lost(left).total_cmp(&lost(right)))?;
    let more = match outliers().count() - 1 {
        0 => String::new(),
        others => format!(" (and {others} more)"),
    };
    let (id, share) = (&worst.instance, percent(lost(worst)));
    let text = format!("instance {id} is failing: {share} of its calls are unsuccessful{more}");
    Some(Problem {
        instance: Some(id.clone()),
        ..Problem::warning("instance_failing", text, CHECK_INSTANCE)
    })
}
