import { formatCount } from '../../common/scale.ts'
import { messages } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import { ContentsTable } from '../shell/contents-table.tsx'
import { Count } from '../shell/parts.tsx'

/** The servers that applications use through `dure.databases`, as `dure database status` shows them. */
export function Databases() {
  const names = messages.value.databases
  const databases = useContents('databases')
  return (
    <ContentsTable
      of={{ ...databases, items: databases.items?.flatMap(({ servers }) => servers) }}
      empty={names.none}
      columns={[
        { title: names.server, kind: 'name', cell: ({ name }) => name },
        {
          title: names.role,
          cell: ({ role, leftOut }) => (
            <>
              {names.roles[role]}{' '}
              {leftOut !== undefined && <span class="problem">{names.leftOut[leftOut]}</span>}
            </>
          ),
        },
        { title: names.position, cell: ({ position }) => position },
        {
          title: names.behind,
          kind: 'number',
          cell: ({ lagMs }) => lagMs !== undefined && `${formatCount(lagMs)} ms`,
        },
        { title: names.reads, kind: 'number', cell: ({ reads }) => <Count of={reads} /> },
      ]}
    />
  )
}
