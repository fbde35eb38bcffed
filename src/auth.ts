/**
 * `holdfast/auth`: who may call a service (docs/services/authentication.md). `holdfast/jwt` verifies tokens.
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
} from './services/auth/authenticators.ts'
export type {
  Authenticator,
  CredentialContext,
  SecurityScheme,
  ToPrincipal,
} from './services/model/authenticator.ts'
export {
  foreignService,
  type ForeignService,
  type ForeignServiceOptions,
} from './services/model/foreign-service.ts'
export type { IdempotencyScope, PrincipalContext } from './core/model/principal.ts'
export type { Tenancy, WebhookPrincipalContext } from './services/model/tenancy.ts'
export type {
  VerifiedWebhook,
  Webhook,
  WebhookRequest,
  WebhookScheme,
  WebhookVerifier,
} from './calls/model/http-route.ts'
