// The built-in roles. A binding links one of them to a principal or a group, and to a scope.

@id("role.officer")
permit (
  principal in ?principal,
  action in [
    Action::"manage_keys", Action::"revoke_keys", Action::"read_keys", Action::"approve_changes"
  ],
  resource in ?resource
);

@id("role.user")
permit (
  principal in ?principal,
  action in [
    Action::"use_keys", Action::"delegate_keys", Action::"read_keys"
  ],
  resource in ?resource
);

@id("role.auditor")
permit (
  principal in ?principal,
  action in [
    Action::"read_keys", Action::"read_access", Action::"read_cluster", Action::"read_audit_log",
    Action::"list_approvals", Action::"show_approval", Action::"list_audit_sinks"
  ],
  resource in ?resource
);

@id("role.operator")
permit (
  principal in ?principal,
  action in [
    Action::"run_cluster", Action::"read_cluster", Action::"manage_audit",
    Action::"approve_changes", Action::"create_token", Action::"revoke_token", Action::"list_tokens",
    Action::"register_certificate", Action::"create_access_key"
  ],
  resource in ?resource
);

@id("role.admin")
permit (
  principal in ?principal,
  action in [
    Action::"manage_access", Action::"revoke_access", Action::"read_access",
    Action::"approve_changes"
  ],
  resource in ?resource
);

// Linked in addition to `role.user` for a KMIP client's request on an object that it owns. On other
// keys, the client's roles do not apply to revocation and destruction.
@id("role.user.owner")
permit (principal in ?principal, action == Action::"export_key", resource in ?resource);
