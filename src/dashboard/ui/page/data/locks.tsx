import type { Contents } from '../../../../server/api/console/lists.ts'
import { age, messages } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import { ContentsTable } from '../shell/contents-table.tsx'
import type { Column } from '../shell/table.tsx'
import { shownAt } from '../state.ts'

type Lock = Contents['locks']

/** The holders and waiters of each lock, followed by the elections. */
export function Locks() {
  const [locks, elections] = [useContents('locks'), useContents('elections')]
  const names = messages.value.locks
  return (
    <div class="locks">
      <ContentsTable
        of={locks}
        empty={names.none}
        columns={columnsOf(names.lock, names.heldBy, names.waiting)}
      />
      {elections.items !== undefined && elections.items.length > 0 && (
        <ContentsTable of={elections} empty="" columns={columnsOf(names.election, names.leads, names.next)} />
      )}
    </div>
  )
}

const columnsOf = (name: string, holders: string, waiters: string): Column<Lock>[] => [
  { title: name, kind: 'name', cell: (lock) => lock.name },
  { title: holders, kind: 'wrap', cell: (lock) => contenders(lock.holders) },
  { title: waiters, kind: 'wrap', cell: (lock) => contenders(lock.waiting) },
]

const contenders = (all: Lock['holders']) =>
  all.map(({ by, since }, i) => (
    <div key={`${i}-${by}`}>
      {by} <span class="quiet">{messages.value.contents.for(age(shownAt.value - since))}</span>
    </div>
  ))
