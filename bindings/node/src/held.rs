//! What the handles of all that is held have in common.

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
                let timeout = timeout_ms.map(crate::arguments::milliseconds).transpose()?;
                let lost = self.$($holding).+.wait_lost(timeout).map_err(raise)?;
                self.deliveries.start(env, pending, cancel, async { Ok(lost.await) })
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
