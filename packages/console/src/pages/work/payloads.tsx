/**
 * The stored values of a job, a run or a step.
 */
import { keepDigits } from '../../api/client.ts'
import { useStatus } from '../../api/status.ts'
import { Card } from '../../components/page.tsx'
import { CopyButton, Json } from '../../components/values.tsx'
import { capitalize } from '../../format.ts'

const INLINE_CHARS_MAX = 120

/** A card for the input, and for each other value that is set. */
export function Payloads({ payloads }: { payloads: object | null }) {
  const { canReadPayloads } = useStatus()
  if (!canReadPayloads)
    return (
      <p class="muted">
        Inputs, results, error texts and stacks need the permission to read payloads.
      </p>
    )
  const values = Object.entries(payloads ?? {}).filter(
    ([name, value]) => name === 'input' || value !== null,
  )
  return (
    <div class="payloads">
      {values.map(([name, value]) => (
        <Card
          key={name}
          title={capitalize(name)}
          actions={<CopyButton text={JSON.stringify(value)} label={`Copy the ${name}`} />}
        >
          <div class="card-body">
            <Json value={value} />
          </div>
        </Card>
      ))}
    </div>
  )
}

/** JSON text on one line. A long one can be expanded. */
export function StoredValue({ label, text }: { label: string; text: string }) {
  const line = (
    <>
      <span class="muted">{label}</span>{' '}
      <span class="mono">{text.slice(0, 3 * INLINE_CHARS_MAX)}</span>
    </>
  )
  if (text.length <= INLINE_CHARS_MAX) return <p>{line}</p>
  return (
    <details>
      <summary class="truncate">{line}</summary>
      {formatJson(text)}
    </details>
  )
}

function formatJson(text: string) {
  try {
    return <Json value={JSON.parse(text, keepDigits)} />
  } catch {
    // The server has cut it off.
    return (
      <pre class="code" tabIndex={0}>
        {text}
      </pre>
    )
  }
}
