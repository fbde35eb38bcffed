/**
 * Finds the changes to a public route's options that break its existing clients.
 */
import { bodyStyleOf, type Operation } from 'holdfast/internal'

type CallOperation = Extract<Operation, { readonly kind: 'command' | 'query' }>

/** Describes each breaking change, other than one to the method, path or success status. */
export function describeRouteOptionChanges(
  previous: CallOperation,
  current: CallOperation,
): readonly string[] {
  if (previous.http === undefined || current.http === undefined) return []
  const [before, after] = [describeOptions(previous), describeOptions(current)]
  const changed = [...before]
    .filter(([subject, value]) => after.get(subject) !== value)
    .filter(([subject]) => after.has(subject) || subject.startsWith('the source'))
    .map(
      ([subject, value]) => `${subject} changed from ${value} to ${after.get(subject) ?? 'none'}`,
    )
  changed.push(...describeBodyChanges(previous, current))
  if ('isKeyOptional' in previous && !('isKeyOptional' in current))
    changed.push('the idempotency key is no longer optional')
  const dropsForms = previous.http.form === true && current.http.form !== true
  return dropsForms ? [...changed, 'the route no longer accepts forms'] : changed
}

function describeBodyChanges(previous: CallOperation, current: CallOperation): readonly string[] {
  const [was, is] = [bodyStyleOf(previous), bodyStyleOf(current)]
  if (was !== is) return [`the route changed from ${was} to ${is}`]
  const [before, after] = [previous.http?.upload, current.http?.upload]
  if (before === undefined || after === undefined) return []
  if (before.optional === true && after.optional !== true) return ['the file is no longer optional']
  const isAccepted = (type: string): boolean =>
    after.contentTypes?.some((each) => each === type || each === type.replace(/\/.*/, '/*')) ?? true
  const isNarrower =
    after.maxBytes < before.maxBytes ||
    (after.maxFiles ?? 1) < (before.maxFiles ?? 1) ||
    !(before.contentTypes ?? ['*/*']).every(isAccepted)
  return isNarrower ? ['the upload accepts smaller or fewer files, or fewer types'] : []
}

function describeOptions({ http, refuses }: CallOperation): ReadonlyMap<string, string> {
  const { errorStatus = {}, headers = {}, cookies = {}, webhook } = http ?? {}
  const scheme = typeof webhook?.scheme === 'function' ? 'custom' : (webhook?.scheme ?? 'none')
  const options = new Map<string, string>([['the webhook scheme', scheme]])
  for (const code of Object.keys(refuses))
    options.set(`the status of \`${code}\``, String(errorStatus[code] ?? 422))
  for (const [field, name] of Object.entries(headers))
    options.set(`the source of \`${field}\``, `the header \`${name?.toLowerCase()}\``)
  for (const [field, name] of Object.entries(cookies))
    options.set(`the source of \`${field}\``, `the cookie \`${name}\``)
  return options
}
