import type { ListPage } from '../../timeline/timeline-json.ts'
import { type ReaderCheck, requireReader } from '../require-reader.ts'
import { blockLists } from './block-lists.ts'
import type { List, ListQuery } from './list.ts'
import { storeLists } from './store-lists.ts'

/** The lists that `/v1/contents` serves, by kind. */
export const lists = { ...blockLists, ...storeLists }

export type ContentsKind = keyof typeof lists

/** The item of each kind of list. */
export type Contents = {
  readonly [Kind in ContentsKind]: (typeof lists)[Kind] extends List<infer Item extends { name: string }>
    ? Item
    : never
}

export type ContentsPage<Kind extends ContentsKind> = ListPage<Contents[Kind]>

/** Reads a current or past page of a list. Throws `forbidden` if it holds data that the user may not read. */
export async function readIfAllowed<Page extends ListPage | undefined>(
  user: ReaderCheck,
  query: ListQuery & { readonly kind: ContentsKind },
  read: () => Promise<Page>,
): Promise<Page> {
  const { sourcesOf }: List<{ readonly name: string }> = lists[query.kind]
  const known = sourcesOf?.(query, []) ?? []
  requireReader(user, known)
  const page = await read()
  if (known.length === 0) requireReader(user, sourcesOf?.(query, page?.items ?? []) ?? [])
  return page
}
