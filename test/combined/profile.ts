/**
 * The declarations that differ between tests. `COMBINED_PROFILE` selects them, so that the CLI loads
 * the same system as the instances.
 */
const profile = process.env['COMBINED_PROFILE']

/** The cluster test needs its commits to survive a failover. */
export const durability = profile === 'quorum' ? 'quorum' : 'server'

/** The soak test needs its tables to level off within minutes. */
export const retention = profile === 'soak' ? '4m' : '7d'
export const workflowTimeout = profile === 'soak' ? '3m' : '24h'
export const approvalTimeout = profile === 'soak' ? '2m' : '1h'
