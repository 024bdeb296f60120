import { useRef, useState } from 'preact/hooks'
import type { Contents, ContentsKind, ContentsPage } from '../../../../server/api/console/lists.ts'
import { keptKinds, type PastList } from '../../../../server/timeline/timeline-json.ts'
import { messages } from '../language.tsx'
import { selectedAt } from '../state.ts'
import { changes } from './changes.ts'
import { get, type OnAge } from './server.ts'
import { type PolledOptions, usePolled } from './use-polled.ts'

export interface PolledContents<Item> {
  readonly items: readonly Item[] | undefined
  readonly hasMore: boolean
  readonly error: string | undefined
  readonly more: () => void
  /** The time at which the leader recorded this list, if it is a historical one. Undefined for a live list. */
  readonly readAtMs?: number | undefined
}

type ContentsResult<Kind extends ContentsKind> =
  { readonly pages: readonly ContentsPage<Kind>[] } | Past<Kind>

interface Past<Kind extends ContentsKind> {
  readonly list: PastList<Contents[Kind]> | null
}

/**
 * Polls a list of the store's contents, such as locks or keyspaces. It loads 100 items at first, and more on request.
 *
 * If the user selects a past time, the list is shown as of that time where possible: for the audit log, and for the
 * kinds of list that nodes keep a history of.
 */
export function useContents<Kind extends ContentsKind>(
  kind: Kind,
  { intervalMs, revision = 0 }: Omit<PolledOptions, 'isInLog'> = {},
): PolledContents<Contents[Kind]> {
  const [count, setCount] = useState(1)
  const seen = useRef(changes.value)
  const at = keptKinds.some((kept) => kept === kind) ? selectedAt.value : undefined
  const to = kind === 'audit' ? selectedAt.value?.toString() : undefined
  const query = JSON.stringify([kind, count, at, to])
  const load = async (onAge: OnAge): Promise<ContentsResult<Kind>> => {
    if (at !== undefined) return get<Past<Kind>>('/v1/dashboard/list', { kind, at: String(at) })
    // After the user makes a change, bypass the server's cache, which may still hold the old list.
    const isFresh = seen.current !== changes.value
    seen.current = changes.value
    return { pages: await readPages({ kind, to, count, isFresh, onAge }) }
  }
  const { found, error } = usePolled(query, load, {
    intervalMs,
    revision: changes.value + revision,
    isInLog: true,
  })
  const more = (): void => setCount(count + 1)
  // When a past time is selected, show only a historical list. Until that response arrives, `found` still holds the
  // live list, which must not be presented as past data.
  if (at !== undefined) {
    const list = found && 'list' in found ? found.list : undefined
    const problem = list === null ? messages.value.contents.notKept : error
    return {
      items: list?.items,
      hasMore: list?.hasMore ?? false,
      error: problem,
      more,
      readAtMs: list?.at_ms,
    }
  }
  const pages = found && 'pages' in found ? found.pages : undefined
  return {
    items: pages?.flatMap(({ items }) => items),
    hasMore: pages?.at(-1)?.hasMore ?? false,
    error,
    more,
  }
}

interface ContentsQuery<Kind> {
  readonly kind: Kind
  readonly to: string | undefined
  /** The number of pages to load. */
  readonly count: number
  readonly isFresh: boolean
  readonly onAge: OnAge
}

async function readPages<Kind extends ContentsKind>({
  kind,
  to,
  count,
  isFresh,
  onAge,
}: ContentsQuery<Kind>): Promise<readonly ContentsPage<Kind>[]> {
  const pages: ContentsPage<Kind>[] = []
  while (pages.length < count) {
    const after = pages.at(-1)?.items.at(-1)?.name
    const page = await get<ContentsPage<Kind>>(
      '/v1/contents',
      { kind, after, to },
      { cache: isFresh ? 'reload' : 'default', onAge },
    )
    pages.push(page)
    if (!page.hasMore) break
  }
  return pages
}
