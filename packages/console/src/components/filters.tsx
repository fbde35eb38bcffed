/**
 * Filter controls. Each edits one parameter of the address and returns the list to its first page.
 */
import { useEffect, useState } from 'preact/hooks'
import { useStatus } from '../api/status.ts'
import { useAddress } from '../router.ts'
import { Icon } from './icon.tsx'

const TYPING_DELAY_MS = 250

function useFilter(name: string): readonly [string, (value: string) => void] {
  const { parameters, update } = useAddress()
  return [
    parameters[name] ?? '',
    (value) => update({ [name]: value || undefined, cursor: undefined }),
  ]
}

/** A text field that applies its value shortly after the user stops typing. */
export function SearchFilter({ name, label }: { name: string; label: string }) {
  const [value, setValue] = useFilter(name)
  const [draft, setDraft] = useState<string>()
  useEffect(() => {
    if (draft === undefined) return undefined
    const timer = setTimeout(() => setValue(draft.trim()), TYPING_DELAY_MS)
    return () => clearTimeout(timer)
  }, [draft])
  // Discards the draft if the address changes for another reason, such as the back button.
  useEffect(() => setDraft((text) => (text?.trim() === value ? text : undefined)), [value])
  return (
    <div class="search">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={draft ?? value}
        onInput={(event) => setDraft(event.currentTarget.value)}
      />
    </div>
  )
}

/** A drop-down list. Each option is a value and its text, and the value `''` means no filter. */
export function SelectFilter(props: {
  name: string
  label: string
  options: readonly (readonly [value: string, text: string])[]
}) {
  const [value, setValue] = useFilter(props.name)
  return (
    <select
      aria-label={props.label}
      value={value}
      onChange={(event) => setValue(event.currentTarget.value)}
    >
      {props.options.map(([each, text]) => (
        <option key={each} value={each}>
          {text}
        </option>
      ))}
    </select>
  )
}

const RANGES = [
  ['Last 15 minutes', 900_000],
  ['Last hour', 3_600_000],
  ['Last 24 hours', 86_400_000],
  ['Last 7 days', 604_800_000],
] as const

/** Edits `createdAfter` and `createdBefore`. A choice sets a fixed start, so a shared address selects the same work. */
export function TimeRangeFilter() {
  const { nowAtMs } = useStatus()
  const { parameters, update } = useAddress()
  const isSet = (parameters['createdAfter'] ?? parameters['createdBefore']) !== undefined
  function choose(lengthMs: string): void {
    const startMs = Math.floor((nowAtMs - Number(lengthMs)) / 60_000) * 60_000
    const createdAfter = lengthMs === '' ? undefined : new Date(startMs).toISOString()
    update({ createdAfter, createdBefore: undefined, cursor: undefined })
  }
  return (
    <div class="row wraps">
      <select
        aria-label="Time of creation"
        value={isSet ? 'range' : ''}
        onChange={(event) => choose(event.currentTarget.value)}
      >
        <option value="">Any time</option>
        {RANGES.map(([label, lengthMs]) => (
          <option key={label} value={lengthMs}>
            {label}
          </option>
        ))}
        {isSet && <option value="range">Created</option>}
      </select>
      {isSet && <TimeFilter name="createdAfter" label="from" />}
      {isSet && <TimeFilter name="createdBefore" label="until" />}
    </div>
  )
}

/** The address has the time in UTC, and the field shows it in the browser's zone. */
function TimeFilter({ name, label }: { name: string; label: string }) {
  const [value, setValue] = useFilter(name)
  const time = new Date(value)
  const local = new Date(time.getTime() - time.getTimezoneOffset() * 60_000)
  return (
    <label class="row muted">
      {label}
      <input
        type="datetime-local"
        value={local.toJSON()?.slice(0, 16) ?? ''}
        onChange={(event) => setValue(new Date(event.currentTarget.value).toJSON() ?? '')}
      />
    </label>
  )
}

/** Chooses one of the system's services. */
export function ServiceFilter() {
  const options = useStatus().services.map((name) => [name, name] as const)
  return (
    <SelectFilter name="service" label="Service" options={[['', 'All services'], ...options]} />
  )
}

/** Shows a filter that was set by a link from another page, and removes it when clicked. */
export function LinkedFilter({ name, label }: { name: string; label: string }) {
  const [value, setValue] = useFilter(name)
  if (value === '') return null
  return (
    <button class="button chip" title="Remove this filter" onClick={() => setValue('')}>
      <span class="truncate">
        {label}: {value}
      </span>
      <Icon name="close" />
    </button>
  )
}
