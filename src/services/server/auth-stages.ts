/**
 * The server stages that determine the principal of a request and apply the route's rule.
 *
 * A request on a declared route comes from an end user, on whichever port it arrived. A request on
 * an operation's internal route comes from a service, which states the principal that it acts for.
 *
 * Invariants:
 *   principals-come-from-authenticators: On a declared route, the principal comes only from an authenticator, or from
 *     the verified payload of a webhook.
 *   unauthorized-requests-have-no-effect: A denied request has no effect, claims no idempotency key and receives no
 *     stored response.
 *   missing-credentials-are-rejected-early: A request that needs a credential and has none is rejected before
 *     admission, without I/O.
 */
import type { ServiceContext } from '../context/service-context.ts'
import { routeRequest } from './shard-routing.ts'
import { receivePrincipal } from '../../core/runtime/principal.ts'
import { findDatabaseError } from '../../core/db/sqlstate.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { copyForAttempt } from '../../core/transaction/copy-for-attempt.ts'
import { openExecutor } from '../../core/transaction/application-executor.ts'
import type { AuthorizationRule } from '../model/authorization.ts'
import type { RowMode, SqlExecutor } from '../../core/model/executor.ts'
import { schemeName, Unverified } from '../model/authenticator.ts'
import type { Service } from '../model/service.ts'
import { accountNameOf, captureContext } from '../../core/telemetry/context.ts'
import { header } from '../../core/http/headers.ts'
import { prebuildRejection } from '../../calls/protocol/prebuilt-rejections.ts'
import { problemReply, type Reply } from '../../core/http/problem-details.ts'
import {
  accountOfPrincipal,
  isSpoofed,
  mayBeForged,
  type PresentedCredentials,
} from './authentication.ts'
import { isOnRawRoute } from './http/raw-route.ts'
import { addToList } from './http/response-head.ts'
import { deriveWebhookPrincipal } from './http/webhook-principal.ts'
import { type Interceptor, operationOf, type RequestContext, type ServerContext } from './types.ts'
import { devHooks } from '../../core/base/world/dev-hooks.ts'
import { acrossTenants } from '../auth/tenancy.ts'

/** Finds the credentials of a request, and rejects it if that needs no verification. */
export function credentials(server: ServerContext): Interceptor | undefined {
  const { serviceContext, authentication, publicPolicy } = server
  const { service } = serviceContext
  if (service.authenticators.length === 0) return undefined
  const credentialHeaders = service.authenticators.map(({ securityScheme: scheme }) => {
    if (scheme.type === 'http') return 'authorization'
    return scheme.in === 'cookie' ? 'cookie' : scheme.name
  })
  const rejectAnonymous = prebuildAnonymousRejection(service)
  const { cors } = serviceContext.system.http
  const corsOrigins = cors?.credentials === true && cors.origins !== '*' ? cors.origins : []
  const rejectForged = prebuildRejection('HF_FORBIDDEN', {
    detail: 'a page of another origin sent this command with a session cookie',
    fix: 'Send it from the same origin, or list the origin in `http.cors` with `credentials`, or in `trustedOrigins` of `sessionCookie`.',
  })
  const rejectSpoofed = prebuildRejection('HF_UNAUTHENTICATED', {
    detail: "the gateway's header was not sent by a trusted proxy",
  })
  const rejectBlocked = prebuildRejection('HF_QUOTA_EXCEEDED', {
    detail: 'too many requests from this address had invalid credentials',
    fix: 'Retry after `Retry-After` with a valid credential.',
    retryHint: 'later',
  })
  return {
    onRequest: (incoming) => {
      // A webhook is authenticated by its signature, not by a user's credential.
      if (!isOnDeclaredRoute(incoming) || operationOf(incoming).http?.webhook !== undefined)
        return undefined
      const isRaw = isOnRawRoute(incoming)
      // A public raw route is usually the sign-in itself, which an expired credential must not block.
      if (isRaw && ruleOf(service, incoming) === 'anyone') return undefined
      const request = incoming.unrestricted
      const mayWrite = isRaw
        ? !['GET', 'HEAD'].includes(request.method)
        : operationOf(incoming).kind === 'command'
      const found = authentication.find(request)
      if (found === undefined)
        return ruleOf(service, incoming) === 'anyone' ? undefined : rejectAnonymous()
      if (mayWrite && mayBeForged(found, request, corsOrigins)) return rejectForged()
      if (isSpoofed(found, request, publicPolicy.trustedProxies))
        return withChallenge(rejectSpoofed(), service)
      incoming.credentials = found
      incoming.account = authentication.recall(found)
      const waitMs = incoming.account ? 0 : authentication.blockedMs(addressOf(incoming))
      return waitMs > 0 ? rejectBlocked(waitMs) : undefined
    },
    onResponse: (incoming, reply) => {
      // A shared cache would store the response to a request with a cookie or an API key.
      if (reply !== undefined && incoming.credentials !== undefined)
        reply.headers['cache-control'] ??= 'no-store'
      // A response that can be cached, even an anonymous one, must not be served to another user.
      const isCacheable = reply !== undefined && reply.headers['cache-control'] !== 'no-store'
      if (isCacheable && isOnDeclaredRoute(incoming))
        reply.headers['vary'] = addToList(reply.headers['vary'], credentialHeaders)
    },
  }
}

/** Verifies an end user's credentials, or validates the principal that a service sent. */
export function authenticate(server: ServerContext): Interceptor | undefined {
  const { service } = server.serviceContext
  const schema = service.contract['~contract'].principal
  if (schema === undefined) return undefined
  const rejectAnonymous = prebuildAnonymousRejection(service)
  const receive = async (incoming: RequestContext, text: string): Promise<undefined> => {
    const parsed = await receivePrincipal(schema, text)
    if ('problem' in parsed) {
      throw new HoldfastError('HF_REQUEST_MALFORMED', {
        detail: `the principal is invalid: ${parsed.problem}`,
        fix: `Send a principal that the contract of ${service.name} accepts.`,
      })
    }
    incoming.principal = parsed.principal
  }
  const verify = async (
    incoming: RequestContext,
    found: PresentedCredentials,
  ): Promise<Reply | undefined> => {
    const { timed } = incoming
    assert(timed !== undefined, 'authentication runs after the `timeout` stage')
    const lookup = {
      db: createReader(acrossTenants(withoutShardKey(server)), incoming),
      signal: timed.signal,
    }
    devHooks.onValues?.(incoming.span, {
      credentials: found.presented.flatMap(({ kind, credential }) =>
        kind === 'gatewayHeader' ? [] : credential,
      ),
    })
    const result = await server.authentication.verify(found, addressOf(incoming), lookup)
    if (result instanceof Unverified) return rejectCredential(service, incoming, result)
    devHooks.onValues?.(incoming.span, { user: result ?? null })
    incoming.principal = result
    incoming.account = result && accountOfPrincipal(result)
    const isAllowed = result !== undefined || ruleOf(service, incoming) === 'anyone'
    return isAllowed ? undefined : rejectAnonymous()
  }
  return {
    onRequest: (incoming) => {
      if (isOnDeclaredRoute(incoming))
        return incoming.credentials && verify(incoming, incoming.credentials)
      const text = incoming.request.headers[header.principal]
      return text === undefined ? undefined : receive(incoming, text)
    },
  }
}

/** Applies the rule of a public route, or determines the tenant that a webhook may act in. */
export function authorize(server: ServerContext): Interceptor | undefined {
  const { service } = server.serviceContext
  const hasTenantWebhooks = service.tenancy?.webhooks !== undefined
  if (service.authenticators.length === 0 && !hasTenantWebhooks) return undefined
  const rejectAnonymous = prebuildAnonymousRejection(service)
  const reject = prebuildRejection('HF_FORBIDDEN', {
    detail: 'the authorization rule of this operation denied the request',
  })
  const decide = async (
    incoming: RequestContext,
    rule: Exclude<AuthorizationRule, string>,
  ): Promise<Reply | undefined> => {
    const { principal, input } = incoming
    const reader = createReader(routeRequest(server.serviceContext, incoming), incoming)
    try {
      const db = service.db.wrapExecutor({ ...reader, defer: rejectDeferred })
      // The rule was declared for this contract's principal and this operation's input.
      const verdict: unknown = await rule({ principal, input: copyForAttempt(input), db } as never)
      return verdict === true ? undefined : reject()
    } catch (cause) {
      const detail = 'the authorization rule threw'
      throw findDatabaseError(cause) ?? new HoldfastError('HF_HANDLER_FAILED', { detail, cause })
    }
  }
  const actForTenant = async (incoming: RequestContext): Promise<undefined> => {
    const db = createReader(acrossTenants(withoutShardKey(server)), incoming)
    const context = { input: copyForAttempt(incoming.input), db }
    incoming.principal = await deriveWebhookPrincipal(service, operationOf(incoming).name, context)
  }
  return {
    onRequest: (incoming) => {
      if (hasTenantWebhooks && incoming.webhook !== undefined) return actForTenant(incoming)
      const isRequested = incoming.request.headers[header.authorize] !== undefined
      const hasRule = operationOf(incoming).http !== undefined
      if (!isOnDeclaredRoute(incoming) && !(isRequested && hasRule)) return undefined
      const rule = ruleOf(service, incoming)
      if (rule === 'anyone') return undefined
      if (incoming.principal === undefined) return rejectAnonymous()
      return rule === 'authenticated' ? undefined : decide(incoming, rule)
    },
  }
}

function rejectDeferred(): never {
  throw new TypeError('an authorization rule cannot write. Move `defer` to the handler')
}

function isOnDeclaredRoute({ route }: RequestContext): boolean {
  return route.kind === 'operation' && route.isPublic
}

function ruleOf(service: Service, incoming: RequestContext): AuthorizationRule {
  const rule = service.authorize[operationOf(incoming).name]
  assert(
    rule !== undefined,
    'one-rule-per-public-operation: an operation with a public route has a rule',
  )
  return rule
}

function addressOf({ publicAddress, caller }: RequestContext): string {
  return publicAddress ?? `internal:${caller}`
}

/** The shard key can depend on the principal, so it is unknown until that is. */
function withoutShardKey({ serviceContext }: ServerContext): ServiceContext {
  return serviceContext.shards?.unsharded ?? serviceContext
}

/** Creates the `db` of an authenticator or a rule. It holds a connection only during a statement. */
function createReader(
  serviceContext: ServiceContext,
  { deadline, principal }: RequestContext,
): SqlExecutor {
  const account = accountNameOf(principal)
  const share = account === undefined ? undefined : { operation: 'authorize', account }
  const query = captureContext()(
    async <Row>(text: string, params?: readonly unknown[], rowMode?: RowMode) =>
      serviceContext.database.transaction(
        { timeoutMs: deadline.remainingMs(), readOnly: true, share },
        async (tx) =>
          openExecutor(serviceContext, tx, principal, 'read-only').query<Row>(
            text,
            params,
            rowMode,
          ),
      ),
  )
  return { query }
}

function prebuildAnonymousRejection(service: Service): () => Reply {
  const reject = prebuildRejection('HF_UNAUTHENTICATED', {
    detail: 'this operation requires a valid credential',
    data: { credential: 'missing' },
  })
  return () => withChallenge(reject(), service)
}

/** Creates the response for a credential that was not accepted. */
export function rejectCredential(
  service: Service,
  incoming: RequestContext,
  why: Unverified,
): Reply {
  const code = why.kind === 'invalid' ? 'HF_UNAUTHENTICATED' : 'HF_AUTHENTICATION_UNAVAILABLE'
  const error = new HoldfastError(code, { detail: why.reason })
  const reply = problemReply(error, incoming.trace.traceId)
  return why.kind === 'invalid' ? withChallenge(reply, service, ', error="invalid_token"') : reply
}

/** Adds `WWW-Authenticate`, which every 401 response needs (RFC 9110, section 15.5.2). */
function withChallenge(reply: Reply, { name, authenticators }: Service, bearerError = ''): Reply {
  const challenges = authenticators.map((each) => {
    const { securityScheme: scheme } = each
    if (scheme.type === 'http') return `${schemeName([each])} realm="${name}"${bearerError}`
    return `${scheme.in === 'cookie' ? 'Cookie' : 'ApiKey'} realm="${name}"`
  })
  reply.headers['www-authenticate'] = [...new Set(challenges)].join(', ')
  return reply
}
