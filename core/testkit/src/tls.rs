//! Certificates, and files that are replaced as Kubernetes replaces those of a Secret.

use std::fs;
use std::os::unix::fs::symlink;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tempfile::TempDir;

use crate::Result;

/// A new CA.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// What cert-manager writes to a Secret, in PEM. The certificate is for 127.0.0.1 by default, as a server and as a client.
#[derive(Clone)]
pub struct Issued {
    /// `ca.crt`
    pub ca: String,
    /// `tls.crt`
    pub cert: String,
    /// `tls.key`
    pub key: String,
}

impl Authority {
    /// With this common name.
    pub fn new(name: &str) -> Result<Self> {
        let mut params = CertificateParams::new(Vec::new())?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate()?;
        Ok(Self(CertifiedIssuer::self_signed(params, key)?))
    }

    /// A valid certificate with a new key.
    pub fn issue(&self) -> Result<Issued> {
        self.issue_for(&["127.0.0.1"])
    }

    /// The same for these host names or addresses.
    pub fn issue_for(&self, names: &[&str]) -> Result<Issued> {
        self.until(4000, names)
    }

    /// A certificate that has expired.
    pub fn issue_expired(&self) -> Result<Issued> {
        self.until(2000, &["127.0.0.1"])
    }

    fn until(&self, year: i32, names: &[&str]) -> Result<Issued> {
        let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names)?;
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let key = KeyPair::generate()?;
        Ok(Issued {
            ca: self.0.pem(),
            cert: params.signed_by(&key, &self.0)?.pem(),
            key: key.serialize_pem(),
        })
    }
}

/// A mounted Secret: its files are links into `..data`, which is a link to the directory of the current version.
pub struct Mount(TempDir);

const FILES: [&str; 3] = ["ca.crt", "tls.crt", "tls.key"];

impl Mount {
    /// With its first version.
    pub fn new(issued: &Issued) -> Result<Self> {
        let mount = Self(tempfile::tempdir()?);
        mount.replace(issued)?;
        for name in FILES {
            symlink(format!("..data/{name}"), mount.0.path().join(name))?;
        }
        Ok(mount)
    }

    /// Writes a new directory, renames a new link over `..data`, and deletes the previous directory.
    pub fn replace(&self, issued: &Issued) -> Result {
        let root = self.0.path();
        let version = tempfile::tempdir_in(root)?.keep();
        for (name, text) in FILES.iter().zip([&issued.ca, &issued.cert, &issued.key]) {
            fs::write(version.join(name), text)?;
        }
        let previous = fs::read_link(root.join("..data"));
        symlink(version, root.join("..data_tmp"))?;
        fs::rename(root.join("..data_tmp"), root.join("..data"))?;
        Ok(previous.map_or(Ok(()), fs::remove_dir_all)?)
    }

    /// Of the CA, the certificate and the key.
    pub fn paths(&self) -> [String; 3] {
        FILES.map(|name| self.0.path().join(name).display().to_string())
    }
}
