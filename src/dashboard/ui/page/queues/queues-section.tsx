import type { QueueSummary } from '../../../../server/api/blocks/queue-routes.ts'
import { href } from '../../view/address.ts'
import { shellText } from '../language.tsx'
import { NotFound, PageHead, type SectionProps, span } from '../shell/parts.tsx'
import { PagedTable, usePage } from '../shell/table.tsx'
import { JobPage } from './job-page.tsx'
import { COUNTED_STATES, queueText, titleOf } from './job-state.tsx'
import { JobCount, PauseButton, QueueBadges, QueuePage } from './queue-page.tsx'

/** Routes the URLs of the Queues section: `#/queues`, `#/queues/NAME?state=&key=` and `#/queues/NAME/jobs/ID`. */
export function QueuesSection({ path: [queue, kind, ...id] }: SectionProps) {
  if (queue === undefined) return <QueueList />
  if (kind === undefined) return <QueuePage key={queue} queue={queue} />
  // Rejoin the job ID from the remaining segments, because slashes in it are not escaped in a URL that the user typed.
  return kind === 'jobs' && id.length > 0 ? <JobPage queue={queue} id={id.join('/')} /> : <NotFound />
}

function QueueList() {
  const text = queueText.value
  return (
    <div class="queue-list">
      <PageHead title={shellText.value.sections.queues} />
      <PagedTable
        of={usePage<QueueSummary>('/v1/queues')}
        keyOf={({ name }) => name}
        empty={text.none}
        columns={[
          {
            title: text.queue,
            kind: 'name',
            cell: (queue) => (
              <>
                <a href={href(['queues', queue.name])}>{queue.name}</a> <QueueBadges queue={queue} />
              </>
            ),
          },
          ...COUNTED_STATES.map((state) => ({
            title: titleOf(state),
            kind: 'number' as const,
            cell: (queue: QueueSummary) => <JobCount queue={queue} state={state} />,
          })),
          {
            title: text.oldestWait,
            kind: 'number',
            cell: (queue) => queue.oldest_wait_ms > 0 && span(queue.oldest_wait_ms),
          },
          { title: shellText.value.actions, kind: 'actions', cell: (queue) => <PauseButton queue={queue} /> },
        ]}
      />
    </div>
  )
}
