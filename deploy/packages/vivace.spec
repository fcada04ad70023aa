# build.sh defines the macros that start with vivace_.
# The binaries keep their symbols, and have no debug information.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none

Name: vivace
Version: %{vivace_version}
Release: %{vivace_revision}
Summary: %{vivace_summary}
License: Apache-2.0
Requires: ca-certificates
Requires(pre): /usr/sbin/useradd, /usr/sbin/groupadd

%description
%{vivace_description}

%install
cp -al "%{vivace_root}/." "%{buildroot}"

%pre -f %{vivace_scripts}/preinst.sh

%post -f %{vivace_scripts}/postinst.sh

%preun -f %{vivace_scripts}/prerm.sh

%postun -f %{vivace_scripts}/postrm.sh

%files
%defattr(-, root, root)
/usr/bin/vivace
/usr/bin/vivace-load
/usr/lib/systemd/system/vivace.service
/usr/lib/systemd/system/vivace@.service
/usr/lib/sysusers.d/vivace.conf
/usr/share/vivace
%license /usr/share/doc/vivace
%dir %attr(750, root, vivace) /etc/vivace
%config(noreplace) /etc/vivace/vivace.yaml
%config(noreplace) /etc/vivace/vivace.env
