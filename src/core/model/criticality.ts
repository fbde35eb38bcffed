/**
 * Request criticality, with the four levels of the Google SRE book ("Handling Overload").
 */

/**
 * How important it is that a call is served. Under overload, the least important calls are rejected
 * first.
 */
export type Criticality = 'critical-plus' | 'critical' | 'sheddable-plus' | 'sheddable'

/** All levels, most important first. */
export const CRITICALITIES: readonly Criticality[] = [
  'critical-plus',
  'critical',
  'sheddable-plus',
  'sheddable',
]
