import type { ProjectionSummary } from '../../../../server/api/blocks/projection-routes.ts'
import { href } from '../../view/address.ts'
import { Text } from '../language.tsx'
import { useApi } from '../shell/api.ts'
import { Loaded } from '../shell/loaded.tsx'
import { Badge, Count, Time } from '../shell/parts.tsx'
import { Table } from '../shell/table.tsx'
import { topicText } from './topic-text.ts'

const TONES = { live: 'good', building: 'busy', replaced: 'neutral', stuck: 'bad' } as const

interface ProjectionPage {
  readonly items: readonly ProjectionSummary[]
  readonly next: string | null
}

/** Lists the versions of all projections, with the error of each that is stuck. Shows nothing if there are none. */
export function Projections() {
  const text = topicText.value.projections
  const page = useApi<ProjectionPage>('/v1/projections?limit=500')
  return (
    <Loaded of={page}>
      {({ items, next }) =>
        items.length > 0 && (
          <>
            <h2>{text.title}</h2>
            <ProjectionTable items={items} />
            {next !== null && (
              <p class="quiet">
                <Text of={text.more} />
              </p>
            )}
          </>
        )
      }
    </Loaded>
  )
}

function ProjectionTable({ items }: Pick<ProjectionPage, 'items'>) {
  const { projections: text, ...shared } = topicText.value
  const errorColumn = {
    title: shared.error,
    kind: 'wrap',
    cell: ({ error }: ProjectionSummary) => error,
  } as const
  return (
    <Table
      items={items}
      keyOf={({ name, version }) => `${name}/${version}`}
      empty=""
      columns={[
        { title: text.projection, kind: 'name', cell: ({ name }) => name },
        { title: text.version, kind: 'number', cell: ({ version }) => version },
        { title: text.state, cell: ({ state }) => <Badge tone={TONES[state]}>{text.states[state]}</Badge> },
        { title: text.source, cell: ({ topic }) => <a href={href(['topics', topic])}>{topic}</a> },
        { title: text.target, cell: ({ is_sql }) => (is_sql ? 'SQL' : text.store) },
        {
          title: text.processes,
          kind: 'number',
          cell: ({ processes, state }) =>
            processes > 0 || state === 'replaced' ? processes : <Badge tone="warn">{text.notRunning}</Badge>,
        },
        {
          title: text.behind,
          kind: 'number',
          cell: ({ lag }) => (lag === null ? shared.unknown : <Count of={lag} />),
        },
        { title: shared.oldest, kind: 'number', cell: (each) => <Time ms={each.oldest_at_ms} /> },
        ...(items.some(({ error }) => error !== undefined) ? [errorColumn] : []),
      ]}
    />
  )
}
