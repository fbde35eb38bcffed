/**
 * Runs operator actions through the admin API of a running instance.
 */
import { HoldfastError, isCode } from '../../core/base/errors/error.ts'
import type { OperationResults } from '../../serve/extensions.ts'
import { nodeTimers } from '../../core/base/world/node.ts'
import { withDeadline } from '../../core/base/world/wait.ts'
import type { AdminAddress } from './dev-admin-file.ts'

const TIMEOUT_MS = 120_000

/** Runs an operation on one service. */
export type RunOperation = <Name extends keyof OperationResults>(
  name: Name,
  parameters?: object,
) => Promise<OperationResults[Name]>

/** Returns a function that makes the instance run operations. Its errors are thrown with their codes. */
export function connectToInstance(address: AdminAddress, service: string): RunOperation {
  return async (name, parameters) =>
    // The name determines the result type.
    (await call(address, name, { ...parameters, service })) as OperationResults[typeof name]
}

async function call(
  { origin, token }: AdminAddress,
  method: string,
  parameters: object,
): Promise<unknown> {
  const timed = withDeadline(nodeTimers, TIMEOUT_MS, () => new Error('timeout'))
  try {
    const response = await fetch(`${origin}/v1/${method}`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
      body: JSON.stringify(parameters),
      redirect: 'error',
      signal: timed.signal,
    }).catch((cause: unknown) => {
      throw new HoldfastError('HF_ADMIN_FAILED', { detail: `${origin} did not respond`, cause })
    })
    return await readResult(origin, response)
  } finally {
    timed.release()
  }
}

async function readResult(origin: string, response: Response): Promise<unknown> {
  const json: unknown = await response.json().catch(() => undefined)
  if (response.ok && json !== undefined) return json
  const field = (name: string): unknown => Reflect.get(Object(json), name)
  const [code, detail, fix, error] = ['code', 'detail', 'fix', 'error'].map(field)
  if (isCode(code) && typeof detail === 'string' && typeof fix === 'string')
    throw new HoldfastError(code, { detail, fix })
  const reason = typeof error === 'string' ? error : 'It is not an admin port.'
  throw new HoldfastError('HF_ADMIN_FAILED', {
    detail: `${origin} responded with status ${response.status}. ${reason}`,
  })
}
