//! What the handles of all that is held have in common.

use quorate::Error;
use quorate_bridge::Holding;

use crate::arguments::milliseconds;
use crate::errors::{Result, raise};

/// Declares how a handle tells of its loss and is given up. It has a field with its `Holding`, and
/// `deliveries`; where it is used `Env`, `PromiseRaw`, `Cancel` and `Pending` are known.
macro_rules! held {
    ($handle:ident, $($holding:ident).+, $give_up:ident: $how:path) => {
        #[napi]
        impl $handle {
            /// Whether it is lost.
            #[napi]
            pub fn is_lost(&self) -> Result<bool> {
                self.$($holding).+.is_lost().map_err(raise)
            }

            /// `true` when it is lost; `false` when the time is up or it was given up.
            #[napi]
            pub fn wait_lost<'env>(
                &self,
                env: &'env Env,
                timeout_ms: Option<f64>,
                background: bool,
                cancel: Option<&Cancel>,
            ) -> Result<PromiseRaw<'env, bool>> {
                let pending = Pending::background(background);
                let lost = crate::held::loss(&self.$($holding).+, timeout_ms)?;
                self.deliveries.start(env, pending, cancel, lost)
            }

            /// Gives it up; does nothing the second time.
            #[napi]
            pub fn $give_up<'env>(
                &self,
                env: &'env Env,
                cancel: Option<&Cancel>,
            ) -> Result<PromiseRaw<'env, ()>> {
                self.deliveries
                    .call(env, cancel, self.$($holding).+.give_up($how))
            }
        }
    };
}
pub(crate) use held;

/// Whether it is lost before the time is up or it is given up.
pub(crate) fn loss<T: Send + Sync + 'static>(
    holding: &Holding<T>,
    timeout_ms: Option<f64>,
) -> Result<impl Future<Output = std::result::Result<bool, Error>> + Send + use<T>> {
    let timeout = timeout_ms.map(milliseconds).transpose()?;
    let lost = holding.wait_lost(timeout).map_err(raise)?;
    Ok(async move { Ok(lost.await) })
}
