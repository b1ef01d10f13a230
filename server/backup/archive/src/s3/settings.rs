//! The bucket's URL and the source of its credentials, from the variables that AWS's own tools read. Pure.

use anyhow::{Context as _, bail, ensure};
use url::Url;

/// Alibaba's, Tencent's, Huawei's and Volcengine's storage rejects a bucket's name in the path.
const VIRTUAL_HOST_DOMAINS: [&str; 4] = [
    ".aliyuncs.com",
    ".myqcloud.com",
    ".myhuaweicloud.com",
    ".volces.com",
];

pub(super) struct Variables<'a>(pub(super) &'a dyn Fn(&str) -> Option<String>);

#[derive(Clone)]
#[cfg_attr(test, derive(Debug))]
pub(super) enum Source {
    Keys {
        id: String,
        secret: String,
        token: Option<String>,
    },
    WebIdentity {
        url: Url,
        token_file: String,
        role: String,
        session: String,
    },
    Container {
        url: Url,
        token_file: Option<String>,
        token: Option<String>,
    },
    Instance {
        url: Url,
    },
}

impl Variables<'_> {
    /// A secret that was made from a file often ends with a line break.
    pub(super) fn get(&self, name: &str) -> Option<String> {
        let value = self.0(name).filter(|value| !value.trim().is_empty())?;
        Some(match name {
            // MinIO's may have spaces.
            "AWS_SECRET_ACCESS_KEY" => value.trim_end_matches(['\r', '\n']).to_owned(),
            _ => value.trim().to_owned(),
        })
    }

    pub(super) fn region(&self) -> String {
        let region = self
            .get("AWS_REGION")
            .or_else(|| self.get("AWS_DEFAULT_REGION"));
        region.unwrap_or_else(|| "us-east-1".to_owned())
    }

    /// A service's URL, and whether it is AWS's default.
    fn endpoint(&self, service: &str) -> anyhow::Result<(Url, bool)> {
        for name in [
            &format!("AWS_ENDPOINT_URL_{}", service.to_uppercase()),
            "AWS_ENDPOINT_URL",
        ] {
            if let Some(text) = self.get(name) {
                return Ok((url(name, &text)?, false));
            }
        }
        let region = self.region();
        let country = if region.starts_with("cn-") { ".cn" } else { "" };
        let default = url(
            "",
            &format!("https://{service}.{region}.amazonaws.com{country}"),
        );
        Ok((
            default.ok().context("AWS_REGION must be a region's name")?,
            true,
        ))
    }

    pub(super) fn bucket_url(&self, bucket: &str) -> anyhow::Result<Url> {
        let (mut url, is_default) = self.endpoint("s3")?;
        let host = url.host_str().unwrap_or_default().to_owned();
        let style = self.get("AWS_S3_ADDRESSING_STYLE").unwrap_or_default();
        let is_virtual = match style.to_lowercase().as_str() {
            "path" => false,
            style if style.starts_with("virtual") => url.domain().is_some(),
            // AWS's certificates cover no host name with more dots.
            _ if is_default => !bucket.contains('.'),
            _ => VIRTUAL_HOST_DOMAINS
                .iter()
                .any(|domain| host.ends_with(domain)),
        };
        if is_virtual && (is_default || !host.starts_with(&format!("{bucket}."))) {
            url.set_host(Some(&format!("{bucket}.{host}")))?;
        }
        // R2's dashboard shows an endpoint with the bucket's name at its end.
        let path = url
            .path()
            .strip_suffix(&format!("/{bucket}"))
            .unwrap_or(url.path());
        url.set_path(&format!("{}/", path.trim_end_matches('/')));
        Ok(url.join(if is_virtual { "." } else { bucket })?)
    }

    /// The source of credentials, chosen in the same order as in AWS's SDKs.
    pub(super) fn source(&self) -> anyhow::Result<Source> {
        const KEYS: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
        let keys = || {
            let [id, secret] = KEYS.map(|name| self.get(name).unwrap_or_default());
            Source::Keys {
                id,
                secret,
                token: self.get("AWS_SESSION_TOKEN"),
            }
        };
        if KEYS.iter().all(|name| self.get(name).is_some()) {
            return Ok(keys());
        }
        if let Some(token_file) = self.get("AWS_WEB_IDENTITY_TOKEN_FILE") {
            return Ok(Source::WebIdentity {
                url: self.endpoint("sts")?.0,
                token_file,
                role: self
                    .get("AWS_ROLE_ARN")
                    .context("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN")?,
                session: self
                    .get("AWS_ROLE_SESSION_NAME")
                    .unwrap_or_else(|| "quorate".to_owned()),
            });
        }
        let full = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
        let relative = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
        let ecs = self
            .get(relative)
            .map(|path| format!("http://169.254.170.2{path}"));
        if let Some(text) = ecs.or_else(|| self.get(full)) {
            return Ok(Source::Container {
                url: url(full, &text)?,
                token_file: self.get("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
                token: self.get("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
            });
        }
        if self
            .get("AWS_EC2_METADATA_DISABLED")
            .is_some_and(|value| value.eq_ignore_ascii_case("false"))
        {
            let name = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
            let url = url(
                name,
                self.get(name)
                    .as_deref()
                    .unwrap_or("http://169.254.169.254"),
            )?;
            return Ok(Source::Instance { url });
        }
        // Storage without authentication takes empty keys.
        ensure!(
            KEYS.iter().all(|name| self.0(name).is_some()),
            "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, give the pod or task a role, or set \
             AWS_EC2_METADATA_DISABLED=false to use the instance's role"
        );
        Ok(keys())
    }
}

/// Without a user and a password, which errors would show.
fn url(variable: &str, text: &str) -> anyhow::Result<Url> {
    if let Ok(mut url) = Url::parse(text)
        && matches!(url.scheme(), "http" | "https")
        && url.set_username("").and(url.set_password(None)).is_ok()
        && url.as_str().parse::<http::Uri>().is_ok()
    {
        return Ok(url);
    }
    bail!("{variable} must be an http:// or https:// URL")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `given` has pairs `NAME=VALUE`, without `AWS_`.
    fn with<T>(given: &str, read: impl Fn(Variables<'_>) -> T) -> T {
        read(Variables(&|name| {
            let start = format!("{}=", name.strip_prefix("AWS_")?);
            given
                .split(' ')
                .find_map(|pair| Some(pair.strip_prefix(&start)?.to_owned()))
        }))
    }

    #[test]
    fn each_storage_gets_the_address_form_that_it_accepts() {
        for line in [
            "ops https://ops.s3.us-east-1.amazonaws.com/ ",
            "o.ps https://s3.eu-west-1.amazonaws.com/o.ps DEFAULT_REGION=eu-west-1\n",
            "ops https://ops.s3.cn-north-1.amazonaws.com.cn/ REGION=cn-north-1",
            "ops http://minio:9000/ops ENDPOINT_URL=http://me:secret@minio:9000",
            "ops https://b/s3/ops ENDPOINT_URL=https://a ENDPOINT_URL_S3=https://b/s3/",
            "ops https://b/v1/s3/ops ENDPOINT_URL=https://b/v1/s3",
            "ops https://id.r2.example/ops ENDPOINT_URL=https://id.r2.example/ops",
            "ops https://ops.oss.aliyuncs.com/ ENDPOINT_URL=https://oss.aliyuncs.com",
            "ops https://ops.cos.myqcloud.com/ ENDPOINT_URL=https://ops.cos.myqcloud.com",
            "ops https://ops.a:1/ ENDPOINT_URL=https://a:1 S3_ADDRESSING_STYLE=Virtual",
            "ops https://s3.us-east-1.amazonaws.com/ops S3_ADDRESSING_STYLE=path",
        ] {
            let parts = Vec::from_iter(line.splitn(3, ' '));
            assert_eq!(
                with(parts[2], |all| all.bucket_url(parts[0]))
                    .unwrap()
                    .as_str(),
                parts[1]
            );
        }
    }

    #[test]
    fn instance_metadata_is_used_only_on_request() {
        for (given, expected) in [
            ("", "Err("),
            ("EC2_METADATA_DISABLED=true", "Err("),
            (
                "WEB_IDENTITY_TOKEN_FILE=f EC2_METADATA_DISABLED=false",
                "Err(",
            ),
            ("EC2_METADATA_DISABLED=False", "Ok(Instance"),
            (
                "ACCESS_KEY_ID=a SECRET_ACCESS_KEY=b EC2_METADATA_DISABLED=false",
                "Ok(Keys",
            ),
            ("ACCESS_KEY_ID= SECRET_ACCESS_KEY=", "Ok(Keys"),
            (
                "ACCESS_KEY_ID= SECRET_ACCESS_KEY= WEB_IDENTITY_TOKEN_FILE=f ROLE_ARN=r",
                "Ok(Web",
            ),
            ("CONTAINER_CREDENTIALS_RELATIVE_URI=/v2", "Ok(Container"),
        ] {
            let source = format!("{:?}", with(given, |all| all.source()));
            assert!(source.starts_with(expected), "{given}: {source}");
        }
    }
}
