/**
 * Takes the place of a list that has no items, and says how items get there.
 */
import type { ComponentChildren } from 'preact'
import { Icon, type IconName } from './icon.tsx'

/** The children are one or two sentences of explanation. */
export function EmptyState(props: { icon: IconName; title: string; children: ComponentChildren }) {
  return (
    <div class="empty">
      <Icon name={props.icon} />
      <strong>{props.title}</strong>
      <p>{props.children}</p>
    </div>
  )
}
