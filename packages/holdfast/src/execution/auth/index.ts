/**
 * End users: authenticators, credentials, the principal and its tenant.
 */
export {
  apiKey,
  type ApiKeyOptions,
  applicationUser,
  type ApplicationUserOptions,
  gatewayHeader,
  type GatewayHeaderOptions,
  sessionCookie,
  type SessionCookieOptions,
} from './authenticators.ts'
export { decodeCookieValue, isCrossOrigin, readCredential } from './credential.ts'
export {
  decodePrincipal,
  encodePrincipal,
  ownerOf,
  parsePrincipal,
  receivePrincipal,
} from './principal.ts'
export { redactError } from './redact-error.ts'
export {
  confineToTenant,
  ENTER_TENANT_SQL,
  LEAVE_TENANT,
  inspectTenancy,
  TENANT_ROLE_FIX,
  verifyTenancy,
} from './tenancy.ts'
export { qualifyId, unqualifyId } from './tenant-id.ts'
export { TENANT_LEAK_FIX } from './tenant-leaks.ts'
