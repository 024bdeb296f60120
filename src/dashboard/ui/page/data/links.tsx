import type { Contents } from '../../../../server/api/console/lists.ts'
import { href } from '../../view/address.ts'
import { age, messages } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import { ContentsTable } from '../shell/contents-table.tsx'
import { Badge, Time } from '../shell/parts.tsx'
import { now } from '../state.ts'
import { dataText } from './data-text.ts'

/** The keyspaces that are replicated to other clusters, as `dure link list` shows them. */
export function Links() {
  const names = dataText.value.links
  return (
    <ContentsTable
      of={useContents('links')}
      empty={names.none}
      columns={[
        {
          title: messages.value.keys.keyspace,
          kind: 'name',
          cell: ({ keyspace }) => <a href={href(['data', 'keys'], { keyspace })}>{keyspace}</a>,
        },
        { title: names.clusters, cell: ({ own, other }) => `${own} ⇄ ${other}` },
        {
          title: names.conflicts,
          cell: ({ conflicts }) =>
            conflicts === 'newest' ? names.newest : names.prefer(conflicts.slice('prefer:'.length)),
        },
        { title: names.state, cell: (link) => <Progress {...link} /> },
        { title: names.reported, cell: ({ state }) => <Time ms={state?.notedMs} /> },
        {
          title: names.error,
          kind: 'text',
          cell: ({ state }) => state?.problem && <span class="problem">{state.problem}</span>,
        },
      ]}
    />
  )
}

function Progress({ isPaused, state }: Contents['links']) {
  const names = dataText.value.links
  if (isPaused) return <Badge tone="warn">{names.paused}</Badge>
  if (state === undefined) return <Badge tone="neutral">{names.unreported}</Badge>
  const { waitingSinceMs, notedMs, problem } = state
  if (waitingSinceMs === undefined && problem === undefined) return <Badge tone="good">{names.current}</Badge>
  const lagMs = now.value - (waitingSinceMs ?? notedMs)
  return <Badge tone={problem === undefined ? 'busy' : 'bad'}>{names.behind(age(lagMs))}</Badge>
}
