/**
 * Declares a route whose handler takes a standard `Request` and returns a `Response` (docs/services/raw-routes.md).
 */
import {
  type Command,
  command,
  type HttpRoute,
  type NoRefusals,
} from '../../calls/model/contract.ts'
import { invalidDeclaration } from '../../core/model/options.ts'
import { type Schema, voidSchema } from '../../core/model/schema.ts'

/** The result of `rawRoute`. */
export interface RawRoute extends Command<
  Schema<void>,
  Schema<void>,
  NoRefusals,
  false,
  undefined
> {
  readonly streaming: { readonly kind: 'raw' }
  readonly http: HttpRoute
}

/**
 * Declares a public route for code that speaks the Fetch API, such as better-auth or a GraphQL server. It receives
 * every method except OPTIONS. The handler has the context of a prepare phase with `request`, and holds no transaction.
 *
 * The route needs a rule in `authorize`. Quotas, load shedding and the request's deadline apply. A request body can
 * have 1 MiB, and a response 8 MiB.
 *
 * @param path - Literal segments, and optionally `/*` at the end, which matches all paths below.
 * @throws HF_DECLARATION_INVALID if the path is invalid. `system` throws it if another route can match the same path.
 * @example
 * const accounts = contract('accounts', { auth: rawRoute('/api/auth/*') })
 * // Its handler can be `({ request, use }) => use(auth).handler(request)`.
 */
export function rawRoute(path: `/${string}`): RawRoute {
  if (!/^(?:\/[\w.~-]+)+(?:\/\*)?$/.test(path))
    throw invalidDeclaration(
      'rawRoute',
      `the path must be like '/graphql' or '/api/auth/*', without a method or parameters, not '${path}'`,
    )
  // The type omits `ANY`, because no other declaration may use it.
  const http = { route: `ANY ${path}` as HttpRoute['route'] }
  return { ...command({ input: voidSchema }), streaming: { kind: 'raw' }, http }
}
