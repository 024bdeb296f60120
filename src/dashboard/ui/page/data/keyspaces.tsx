import type { Contents } from '../../../../server/api/console/lists.ts'
import { href } from '../../view/address.ts'
import { messages } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import type { PolledOptions } from '../polling/use-polled.ts'
import { ContentsTable } from '../shell/contents-table.tsx'

type Settings = Contents['placements']['settings']

/** Polls the application's keyspaces, sorted by name. Those in which Dure keeps its own rows are left out. */
export function useKeyspaces(options?: PolledOptions) {
  const all = useContents('keyspaces', options)
  const items = all.items?.filter(({ isInternal }) => !isInternal)
  return { ...all, items: items?.toSorted((left, right) => (left.name < right.name ? -1 : 1)) }
}

/** All keyspaces, with links to their keys and to the placement of their replicas. */
export function Keyspaces() {
  const { keys, keyspaces } = messages.value
  return (
    <ContentsTable
      of={useKeyspaces()}
      empty={keys.none}
      columns={[
        {
          title: keys.keyspace,
          kind: 'name',
          cell: ({ name }) => <a href={href(['data', 'keys'], { keyspace: name })}>{name}</a>,
        },
        {
          title: keyspaces.kept,
          kind: 'sentence',
          cell: ({ name, settings }) => <Replication name={name} settings={settings} />,
        },
      ]}
    />
  )
}

interface ReplicationProps {
  readonly name: string
  readonly settings: Settings | undefined
}

/** How a keyspace is replicated. If it has its own replicas, the text links to their placement. */
export const Replication = ({ name, settings }: ReplicationProps) =>
  settings === undefined ? (
    <span class="quiet">{messages.value.keyspaces.ordinary}</span>
  ) : (
    <a href={href(['data', 'keyspaces', name])}>{describeReplication(settings)}</a>
  )

export function describeReplication(settings: Settings): string {
  const names = messages.value.keyspaces
  if (settings.copy === 'quorum') return names.quorum(settings.copies, settings.write, settings.read)
  if (settings.copy === 'primary') return names.primary(settings.copies, String(settings.acknowledge))
  return names.split
}
