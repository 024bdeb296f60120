import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { Query } from '../../view/address.ts'
import { shellText } from '../language.tsx'
import { type Page, useApi } from './api.ts'
import { Empty, Loaded } from './loaded.tsx'
import { address, hrefWith, replaceAddress } from './location.ts'

export interface Column<Item> {
  readonly title: string
  /** Replaces the title in the header, for example with a checkbox. */
  readonly header?: ComponentChildren
  /**
   * How the column's cells are rendered. `name` is the row header, `text` is application data, `wrap` allows line
   * breaks, `sentence` is prose, and `select` holds a checkbox.
   */
  readonly kind?: 'name' | 'number' | 'text' | 'wrap' | 'sentence' | 'actions' | 'select'
  readonly cell: (item: Item) => ComponentChildren
}

interface Shape<Item> {
  readonly columns: readonly Column<Item>[]
  readonly keyOf: (item: Item) => string
  /** Shown instead of an empty table. */
  readonly empty: string
}

/** A table whose rows become cards on a phone. */
export function Table<Item>({
  items,
  columns,
  keyOf,
  empty,
}: Shape<Item> & { readonly items: readonly Item[] }) {
  if (items.length === 0) return <Empty text={empty} />
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be focusable.
    <div class="scroll card" tabIndex={0}>
      <table class="grid">
        <thead>
          <tr>
            {columns.map(({ title, header, kind }) => (
              <th key={title} scope="col" class={kind}>
                {header ?? (kind === 'actions' ? <span class="unseen">{title}</span> : title)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {items.map((item) => (
            <tr key={keyOf(item)}>
              {columns.map(({ title, kind, cell }) =>
                kind === 'name' ? (
                  <th key={title} scope="row" class={kind}>
                    {cell(item)}
                  </th>
                ) : (
                  <td key={title} class={kind} data-title={title}>
                    {cell(item)}
                  </td>
                ),
              )}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

const PAGE_SIZE = '50'
/**
 * Maximum number of consecutive empty pages that the table skips automatically. A request scans a bounded number of
 * rows, so a filter can produce empty pages.
 */
const SKIPPED_PAGES_MAX = 40

/** Polls one page of an API list. The page's cursor comes from the browser's URL. */
export const usePage = <Item,>(path: string, query: Query = {}) =>
  useApi<Page<Item>>(path, { limit: PAGE_SIZE, cursor: address.value.query.cursor, ...query })

/** The result of `usePage` as a table, with links to the first and the next page. */
export function PagedTable<Item>({
  of,
  ...shape
}: Shape<Item> & { readonly of: ReturnType<typeof usePage<Item>> }) {
  const { firstPage, nextPage, emptyPage } = shellText.value
  const isFirst = address.value.query.cursor === undefined
  const next = of.found?.next ?? undefined
  const skipped = useRef(0)
  useLayoutEffect(() => {
    if (of.found === undefined) return
    const isSkipped = of.found.items.length === 0 && next !== undefined && skipped.current < SKIPPED_PAGES_MAX
    skipped.current = isSkipped ? skipped.current + 1 : 0
    if (isSkipped) replaceAddress(hrefWith({ cursor: next }))
  }, [next, of.found === undefined])
  return (
    <>
      <Loaded of={of}>
        {({ items }) => (
          <Table {...shape} items={items} empty={isFirst && next === undefined ? shape.empty : emptyPage} />
        )}
      </Loaded>
      {(!isFirst || next !== undefined) && (
        <p class="pager">
          {!isFirst && <a href={hrefWith({})}>{firstPage}</a>}
          {next !== undefined && <a href={hrefWith({ cursor: next })}>{nextPage}</a>}
        </p>
      )}
    </>
  )
}
