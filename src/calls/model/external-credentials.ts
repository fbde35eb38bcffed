/**
 * The credentials that calls to an external service carry. They are configuration and not part of a
 * contract or an edge, which are printed and drawn in diagrams.
 */

/** Fixed headers, such as `{ authorization: 'Bearer …' }`, or a function that obtains them. */
export type ExternalCredentials = Readonly<Record<string, string>> | CredentialsSource

/**
 * Obtains credentials that expire. Holdfast calls it for the first request, shortly before the
 * result expires, and after a 401 response. Concurrent calls share one invocation. If it throws, the
 * attempt fails with HF_CALL_NOT_SENT. What it threw is not logged, because it may contain a secret.
 */
export type CredentialsSource = (
  context: CredentialsContext,
) => IssuedCredentials | Promise<IssuedCredentials>

/** What a `CredentialsSource` receives. */
export interface CredentialsContext {
  /** Aborts after the deadline of the edge that needs the credentials. */
  readonly signal: AbortSignal
}

/** The result of a `CredentialsSource`. */
export interface IssuedCredentials {
  readonly headers: Readonly<Record<string, string>>
  /** How long the headers are valid, in milliseconds. @defaultValue until a 401 response */
  readonly expiresInMs?: number | undefined
}
