import type { FailingEvent } from '../../../../server/api/blocks/failing-event-routes.ts'
import type { Changed } from '../../../../server/api/schemas.ts'
import { shellText } from '../language.tsx'
import { apiPath, send } from '../shell/api.ts'
import { ChangeButton } from '../shell/change-button.tsx'
import { ErrorReport } from '../shell/error-report.tsx'
import { Time } from '../shell/parts.tsx'
import { PagedTable, usePage } from '../shell/table.tsx'
import { topicText } from './topic-text.ts'

/** The events of a consumer group that wait for a retry, and hold back their keys. */
export function FailingEvents({ topic, group }: { readonly topic: string; readonly group: string }) {
  const text = topicText.value
  const { failing } = text
  const path = apiPath`/v1/topics/${topic}/groups/${group}/failing-events`
  const events = usePage<FailingEvent>(path)
  return (
    <>
      <h2>{failing.title}</h2>
      <PagedTable
        of={events}
        keyOf={({ position }) => position}
        empty={failing.none}
        columns={[
          { title: text.key, kind: 'name', cell: ({ key }) => key },
          { title: failing.event, kind: 'name', cell: ({ id }) => id },
          {
            title: text.error,
            kind: 'text',
            cell: ({ error }) => <ErrorReport message={error} details={undefined} />,
          },
          { title: text.attempts, kind: 'number', cell: ({ attempts }) => attempts },
          { title: failing.since, cell: (event) => <Time ms={event.since_ms} /> },
          { title: failing.nextAttempt, cell: (event) => <Time ms={event.retry_at_ms} /> },
          {
            title: shellText.value.actions,
            kind: 'actions',
            cell: ({ key, position }) =>
              (['retry', 'dead-letter'] as const).map((action) => (
                <ChangeButton
                  key={action}
                  label={failing[action].label(key)}
                  confirm={{
                    ...failing[action],
                    title: failing[action].title(key),
                    isDestructive: action === 'dead-letter',
                  }}
                  run={async () => {
                    const { changed } = await send<Changed>('POST', `${path}/${position}/${action}`)
                    if (!changed) throw new Error(failing.unchanged)
                    return failing[action].done
                  }}
                >
                  {failing[action].verb}
                </ChangeButton>
              )),
          },
        ]}
      />
    </>
  )
}
