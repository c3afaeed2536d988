// The resources and operations of ACLs, as `klamm acl` names them.

const CONFIGS = ['describe-configs', 'alter-configs'];

/** @type {Record<string, string[]>} */
export const OPERATIONS = {
  'topic': ['read', 'write', 'create', 'delete', 'alter', 'describe', ...CONFIGS],
  'group': ['read', 'delete', 'describe', ...CONFIGS],
  'transactional-id': ['write', 'describe'],
  'cluster': ['describe', 'alter', 'create', ...CONFIGS, 'cluster-action', 'idempotent-write'],
};

export const RESOURCES = Object.keys(OPERATIONS);

/** @param {string} user */
export function principalOf(user) {
  return user.startsWith('User:') ? user : `User:${user}`;
}

/**
 * The name of a resource in an ACL. The cluster has a fixed one.
 * @param {string} resource
 * @param {string} name
 */
export function nameOf(resource, name) {
  return resource === 'cluster' ? 'kafka-cluster' : name;
}

/**
 * The option of `klamm acl` that names a resource.
 * @param {string} resource
 * @param {string} name
 */
export function resourceOption(resource, name) {
  return { [resource]: resource === 'cluster' || name || 'NAME' };
}
