/**
 * Renders the states of a query: loading, failed, incomplete and loaded.
 */
import { type ComponentChildren, createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { Gathered } from '../api/types.ts'
import type { Query } from '../api/use-query.ts'
import { IncompleteContext } from './empty-state.tsx'
import { Icon } from './icon.tsx'

/** True while the shell reports a lost connection, which the pages then do not repeat. */
export const DisconnectedContext = createContext(false)

/** Calls `children` with the data, once there is any. */
export function Loaded<Data extends object>(props: {
  query: Query<Data & Partial<Gathered>>
  children: (data: Data) => ComponentChildren
}) {
  const { data, error } = props.query
  const isDisconnected = useContext(DisconnectedContext)
  if (data === undefined && error === undefined) return <p class="loading empty">Loading…</p>
  if (data === undefined && isDisconnected)
    return <p class="empty">This appears when the connection is back.</p>
  const isErrorShown = error !== undefined && !isDisconnected
  return (
    <>
      {isErrorShown && <Notice tone="bad">{error}</Notice>}
      {data?.unavailable?.map((each) => (
        <Notice key={each.service} tone="warn">
          <strong>The data of {each.service} is missing.</strong> {each.error}
        </Notice>
      ))}
      <IncompleteContext.Provider value={(data?.unavailable?.length ?? 0) > 0}>
        {data !== undefined && props.children(data)}
      </IncompleteContext.Provider>
    </>
  )
}

/** A message about a problem. */
export function Notice(props: { tone: 'bad' | 'warn'; children: ComponentChildren }) {
  return (
    <div class={`notice ${props.tone}`} role="alert">
      <Icon name={props.tone} />
      <div>{props.children}</div>
    </div>
  )
}
