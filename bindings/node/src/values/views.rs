//! The instances of a view. `lib/views.ts` keeps each service's list, so only the changes cross the native boundary.

use napi::Env;
use napi::bindgen_prelude::{FnArgs, Function, FunctionRef, Unknown};
use napi_derive::napi;
use quorate::ListView;
use quorate_bridge::views::Views;

use super::Instance;
use crate::delivery::Deliveries;
use crate::errors::{Result, of_node};

/// Applies changes, each a position, a number to remove and the instances to insert, and returns the result.
type List = FunctionRef<FnArgs<(Vec<(u32, u32, Vec<Instance>)>, u32)>, Unknown<'static>>;

/// The form in which a view has its instances.
#[derive(Clone, Copy)]
pub(crate) enum Access {
    /// New objects in a new array.
    Own = 0,
    /// A frozen array, which is the same until the service changes.
    Shared = 1,
    /// A function that returns new objects.
    Lazy = 2,
}

/// The lists of one environment.
#[derive(Default)]
pub(crate) struct Lists {
    create: Option<FunctionRef<(), List>>,
    latest: Views<List>,
}

/// Sets the function that creates an empty list of instances.
#[napi]
pub fn set_instance_lists(
    env: &Env,
    #[napi(
        ts_arg_type = "() => (changes: [number, number, Instance[]][], access: number) => unknown"
    )]
    create: Function<'_, (), List>,
) -> Result<()> {
    let create = Some(create.create_ref().map_err(of_node)?);
    Deliveries::of(env)?.lists.set(Lists {
        create,
        latest: Views::EMPTY,
    });
    Ok(())
}

/// The instances of a view.
pub(super) fn all<'env>(env: &'env Env, view: &ListView, access: Access) -> Result<Unknown<'env>> {
    let deliveries = Deliveries::of(env)?;
    let mut lists = deliveries.lists.take();
    let all = lists.update(env, view, access);
    deliveries.lists.set(lists);
    all.map_err(of_node)
}

impl Lists {
    fn update<'env>(
        &mut self,
        env: &'env Env,
        view: &ListView,
        access: Access,
    ) -> napi::Result<Unknown<'env>> {
        let (before, list) = match (self.latest.take(&view.service), &self.create) {
            (Some(latest), _) => latest,
            (None, Some(create)) => (Default::default(), create.borrow_back(env)?.call(())?),
            (None, None) => {
                return Err(napi::Error::from_reason(
                    "the Node.js environment has shut down",
                ));
            }
        };
        let changes = before.changes_to(&view.instances).map(|change| {
            (
                change.position as u32,
                change.old.is_some().into(),
                super::instances(change.new),
            )
        });
        let all = list
            .borrow_back(env)?
            .call((changes.collect(), access as u32).into())?;
        self.latest.put(view, list);
        Ok(all)
    }
}
