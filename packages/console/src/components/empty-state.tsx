/**
 * Takes the place of a list that has no items, and says how items get there.
 */
import { type ComponentChildren, createContext } from 'preact'
import { useContext } from 'preact/hooks'
import { Icon, type IconName } from './icon.tsx'

/** True where the data of a service is missing, so that an empty list proves nothing. */
export const IncompleteContext = createContext(false)

const INCOMPLETE = {
  icon: 'warn',
  title: 'This list is incomplete',
  children: 'The services that could not be read may have entries.',
} as const

/** The children are one or two sentences of explanation. */
export function EmptyState(props: { icon: IconName; title: string; children: ComponentChildren }) {
  const { icon, title, children } = useContext(IncompleteContext) ? INCOMPLETE : props
  return (
    <div class="empty">
      <Icon name={icon} />
      <strong>{title}</strong>
      <p>{children}</p>
    </div>
  )
}
