/**
 * The source code that a generated client also has if its contract uses uploads or server-sent events.
 * It builds on `client-runtime.ts`.
 */

/** Sends files as a form. */
export const uploadRuntime: string = String.raw`
/** The service authorizes the fields before it reads the files, so they come first. */
function toForm(files: Blob | readonly Blob[], json = '{}'): FormData {
  const form = new FormData()
  for (const [name, value] of Object.entries(JSON.parse(json))) form.append(name + '[json]', JSON.stringify(value))
  for (const file of 'size' in files ? [files] : files) form.append('file', file)
  return form
}
`

/** Receives server-sent events. Unlike `EventSource`, it sends a token and survives a 502 or 503. */
export const eventsRuntime: string = String.raw`
/** What a stream of events yields. It ends after 'end', 'refused' and 'failed'. */
export type StreamMessage<Event, Refusal> =
  | { readonly kind: 'event'; readonly value: Event }
  /**
   * Discard what you have. A workflow's output then starts again. For a channel, load the current state now:
   * it starts with this, and repeats it if events were lost.
   */
  | { readonly kind: 'reload' }
  /** Follows the last event of a workflow's output. */
  | { readonly kind: 'end'; readonly status: 'completed' | 'failed' | 'compensated' | 'abandoned' | 'not-found' }
  /** The service cannot be reached, and the client keeps trying. */
  | { readonly kind: 'reconnecting'; readonly failure: Failure }
  | Extract<Outcome<never, Refusal>, { readonly kind: 'refused' | 'failed' }>

/** The service sends something every 15 seconds, so a longer silence is a dead connection. */
const SILENCE_MS_MAX = 45_000

async function* listen<Event, Refusal>(
  client: ClientOptions,
  operation: Operation,
  input: unknown,
  given: KeyedCallOptions = {},
): AsyncGenerator<StreamMessage<Event, Refusal>, undefined> {
  // A reconnect repeats a command, so it needs the same key.
  const options = operation.isKeyed ? { ...given, idempotencyKey: given.idempotencyKey ?? crypto.randomUUID() } : given
  const isAborted = (): boolean => options.signal?.aborted === true
  let headers = client.headers ?? {}
  for (let failures = 0; !isAborted(); ) {
    const outcome = await invoke<Response, Refusal>({ ...client, headers }, operation, input, options)
    if (isAborted()) return
    if (outcome.kind === 'refused' || (outcome.kind === 'failed' && isFinal(outcome.failure))) return void (yield outcome)
    failures = outcome.kind === 'ok' ? 0 : failures + 1
    if (outcome.kind !== 'ok') yield { kind: 'reconnecting', failure: outcome.failure }
    else {
      for await (const lines of readBlocks(outcome.value)) {
        const [type, id, data, receipts] = ['event: ', 'id: ', 'data: ', ': receipts '].map((name) => lines.find((line) => line.startsWith(name))?.slice(name.length))
        updateReceipts(client, receipts ?? null)
        if (type === 'end') {
          const { status } = JSON.parse(data ?? '{}')
          if (status !== undefined) yield { kind: 'end', status }
          return
        }
        if (id !== undefined) headers = { ...headers, 'last-event-id': id }
        if (data !== undefined) yield type === 'reload' ? { kind: 'reload' } : { kind: 'event', value: JSON.parse(data) }
      }
    }
    if (!isAborted()) await sleep(100 + Math.random() * Math.min(15_000, 900 * 2 ** failures), options.signal)
  }
}

function isFinal({ status, code }: Failure): boolean {
  if (status === undefined) return code !== undefined
  return status < 500 && status !== 408 && status !== 409 && status !== 429
}

/** Yields the lines of each complete event, until the connection ends in any way. */
async function* readBlocks({ body }: Response): AsyncGenerator<string[]> {
  const reader = body?.getReader()
  const close = (): void => void reader?.cancel().catch(() => {})
  const decoder = new TextDecoder()
  try {
    for (let rest = ''; ; ) {
      const timer = setTimeout(close, SILENCE_MS_MAX)
      const next = await reader?.read().catch(() => undefined)
      clearTimeout(timer)
      if (next?.value === undefined) return
      const blocks = (rest + decoder.decode(next.value, { stream: true })).split('\n\n')
      rest = blocks.pop() ?? ''
      for (const block of blocks) yield block.split('\n')
    }
  } finally {
    close()
  }
}
`
