/**
 * Applies `channel_binding=require`. `pg` uses channel binding if the server offers it, but otherwise accepts any
 * method of authentication, so an attacker on the network could ask for the password in plain text.
 *
 * Invariants:
 *   unbound-server-gets-no-password: The connection fails before it responds to a request for the password without
 *     channel binding, and also if the server lets it in without one.
 */
import type { Client } from 'pg'
import { HoldfastError } from '../../base/errors/error.ts'

/** Call it before `client.connect`, so that these listeners run before those of `pg`. */
export function requireChannelBinding({ connection }: Client): void {
  const refuse = (): void => {
    const error = new HoldfastError('HF_DB_UNREACHABLE', {
      detail: 'channel binding is required, but the server has not offered it',
      fix:
        'It needs TLS and a SCRAM password, and most poolers lack it. ' +
        'Replace `channel_binding=require` or PGCHANNELBINDING with `sslmode=verify-full`.',
    })
    connection.emit('error', error)
    connection.stream.destroy()
  }
  connection.on('authenticationCleartextPassword', refuse)
  connection.on('authenticationMD5Password', refuse)
  connection.on('authenticationSASL', ({ mechanisms }: { mechanisms: readonly string[] }) => {
    if (!mechanisms.includes('SCRAM-SHA-256-PLUS')) refuse()
  })
  connection.once('readyForQuery', refuse)
  // `pg` checks the server's proof in this message, and fails the connection if it is wrong.
  connection.once('authenticationSASLFinal', () => connection.off('readyForQuery', refuse))
}
