/**
 * The dependencies of one running service, which the layers above this one share.
 */
export type { Credentials, PublicOptions, Site } from './service-context.ts'
