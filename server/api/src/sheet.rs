//! Writes metrics with `prometheus_client`'s encoder, which escapes label values.

use std::fmt;

use prometheus_client::encoding::{
    DescriptorEncoder, EncodeCounterValue, EncodeGaugeValue, EncodeLabelSet, EncodeMetric,
    MetricEncoder, NoLabelSet,
};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_histogram::Distribution;

/// The response to one scrape. A counter's name gets the suffix `_total`.
pub struct Sheet<'a>(pub DescriptorEncoder<'a>);

impl Sheet<'_> {
    pub fn gauge(&mut self, name: &str, help: &str, value: impl EncodeGaugeValue) -> fmt::Result {
        ConstGauge::new(value).encode(self.describe(name, help, MetricType::Gauge)?)
    }

    pub fn counter(
        &mut self,
        name: &str,
        help: &str,
        value: impl EncodeCounterValue,
    ) -> fmt::Result {
        ConstCounter::new(value).encode(self.describe(name, help, MetricType::Counter)?)
    }

    pub fn histogram(&mut self, name: &str, help: &str, value: Distribution) -> fmt::Result {
        encode_histogram(&value, self.describe(name, help, MetricType::Histogram)?)
    }

    pub fn gauges(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (impl EncodeLabelSet, impl EncodeGaugeValue)>,
    ) -> fmt::Result {
        let mut family = self.describe(name, help, MetricType::Gauge)?;
        for (labels, value) in series {
            ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }

    /// A counter for each value of one label.
    pub fn counters(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        series: &[(&str, u64)],
    ) -> fmt::Result {
        let series = series
            .iter()
            .map(|&(value, count)| ([(label, value)], count));
        self.labelled_counters(name, help, series)
    }

    pub fn labelled_counters(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (impl EncodeLabelSet, u64)>,
    ) -> fmt::Result {
        let mut family = self.describe(name, help, MetricType::Counter)?;
        for (labels, count) in series {
            ConstCounter::new(count).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }

    pub fn histograms(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (impl EncodeLabelSet, Distribution)>,
    ) -> fmt::Result {
        let mut family = self.describe(name, help, MetricType::Histogram)?;
        for (labels, value) in series {
            encode_histogram(&value, family.encode_family(&labels)?)?;
        }
        Ok(())
    }

    /// Histograms given by their sum, and their buckets' upper bounds and own counts.
    pub fn bucket_histograms(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (impl EncodeLabelSet, f64, Vec<(f64, u64)>)>,
    ) -> fmt::Result {
        let mut family = self.describe(name, help, MetricType::Histogram)?;
        for (labels, sum, buckets) in series {
            let count = buckets.iter().map(|(_, count)| count).sum();
            let mut encoder = family.encode_family(&labels)?;
            encoder.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)?;
        }
        Ok(())
    }

    /// Histograms in Prometheus' default buckets, which are ours from 5 ms on.
    pub fn default_bucket_histograms(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (impl EncodeLabelSet, Distribution)>,
    ) -> fmt::Result {
        let series = series.into_iter().map(|(labels, value)| {
            let mut buckets = value.buckets();
            let finer = buckets.partition_point(|(bound, _)| *bound < 0.005);
            let merged: u64 = buckets.drain(..finer).map(|(_, count)| count).sum();
            buckets[0].1 += merged;
            (labels, value.sum().as_secs_f64(), buckets)
        });
        self.bucket_histograms(name, help, series)
    }

    fn describe<'s>(
        &'s mut self,
        name: &'s str,
        help: &str,
        kind: MetricType,
    ) -> Result<MetricEncoder<'s>, fmt::Error> {
        self.0.encode_descriptor(name, help, None, kind)
    }
}

fn encode_histogram(value: &Distribution, mut encoder: MetricEncoder<'_>) -> fmt::Result {
    let sum = value.sum().as_secs_f64();
    encoder.encode_histogram::<NoLabelSet>(sum, value.count(), &value.buckets(), None)
}
