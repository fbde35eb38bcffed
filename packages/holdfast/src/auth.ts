/**
 * `holdfast/auth`: who may call a service (docs/build/authentication.md). `holdfast/jwt` verifies tokens.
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
} from './execution/auth/authenticators.ts'
export type {
  Authenticator,
  CredentialContext,
  SecurityScheme,
  ToPrincipal,
} from './model/authenticator.ts'
export {
  foreignService,
  type ForeignService,
  type ForeignServiceOptions,
} from './model/foreign-service.ts'
export type { IdempotencyScope, PrincipalContext } from './model/principal.ts'
export type { Tenancy, WebhookPrincipalContext } from './model/tenancy.ts'
export type {
  VerifiedWebhook,
  Webhook,
  WebhookRequest,
  WebhookScheme,
  WebhookVerifier,
} from './model/http-route.ts'
