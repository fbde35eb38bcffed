/**
 * Cursor paging. Only one page of a list is ever in the browser, however much the server stores.
 */
import type { ComponentChildren } from 'preact'
import { useAddress } from '../router.ts'

/** Links to the newest and the next page. The children are a note about the list. */
export function Pager({ next, children }: { next: string | null; children?: ComponentChildren }) {
  const { parameters, urlWith } = useAddress()
  return (
    <div class="pager">
      <span class="muted">{children}</span>
      {parameters['cursor'] !== undefined && (
        <a class="button" href={urlWith({ cursor: undefined })} onClick={scrollToTop}>
          Newest
        </a>
      )}
      {next !== null && (
        <a class="button" href={urlWith({ cursor: next })} onClick={scrollToTop}>
          Older
        </a>
      )}
    </div>
  )
}

function scrollToTop(): void {
  document.querySelector('.page-body')?.scrollTo(0, 0)
}
