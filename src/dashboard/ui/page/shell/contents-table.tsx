import { timeOfDay } from '../clock.ts'
import { messages } from '../language.tsx'
import type { PolledContents } from '../polling/use-contents.ts'
import { Loaded } from './loaded.tsx'
import { type Column, Table } from './table.tsx'

interface ContentsTableProps<Item> {
  readonly of: PolledContents<Item>
  readonly columns: readonly Column<Item>[]
  /** Shown for an empty list: how to create the first item. */
  readonly empty: string
}

/** The result of `useContents` as a table. A list from the past says when it was recorded. */
export function ContentsTable<Item extends { readonly name: string }>({
  of: { items, error, hasMore, more, readAtMs },
  columns,
  empty,
}: ContentsTableProps<Item>) {
  const { contents } = messages.value
  const readAt = readAtMs === undefined ? undefined : timeOfDay(readAtMs)
  return (
    <Loaded of={{ found: items, error }}>
      {(found) => (
        <>
          <Table
            items={found}
            keyOf={({ name }) => name}
            columns={columns}
            empty={readAt === undefined ? empty : contents.wasEmpty(readAt)}
          />
          {readAt !== undefined && found.length > 0 && (
            <p class="quiet footnote">
              {contents.readAt(readAt)} {hasMore && contents.firstKept(found.length)}
            </p>
          )}
          {readAt === undefined && hasMore && (
            <p class="pager">
              <button type="button" onClick={more}>
                {contents.more}
              </button>
            </p>
          )}
        </>
      )}
    </Loaded>
  )
}
