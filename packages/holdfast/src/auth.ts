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
} from './execution/auth/index.ts'
export {
  type Authenticator,
  type CredentialContext,
  foreignService,
  type ForeignService,
  type ForeignServiceOptions,
  type IdempotencyScope,
  type PrincipalContext,
  type SecurityScheme,
  type Tenancy,
  type ToPrincipal,
  type WebhookPrincipalContext,
  type VerifiedWebhook,
  type Webhook,
  type WebhookRequest,
  type WebhookScheme,
  type WebhookVerifier,
} from './model/index.ts'
