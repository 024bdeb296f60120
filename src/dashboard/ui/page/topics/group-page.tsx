import type { DeadEvent, TopicSummary } from '../../../../server/api/blocks/topic-routes.ts'
import type { Changed } from '../../../../server/api/schemas.ts'
import { href } from '../../view/address.ts'
import { shellText } from '../language.tsx'
import { apiPath, send, useApi } from '../shell/api.ts'
import { ChangeButton } from '../shell/change-button.tsx'
import { ErrorReport } from '../shell/error-report.tsx'
import { Loaded } from '../shell/loaded.tsx'
import { Badge, Count, Facts, JsonPreview, NotFound, PageHead, Time } from '../shell/parts.tsx'
import { PagedTable, usePage } from '../shell/table.tsx'
import { FailingEvents } from './failing-events.tsx'
import { topicText } from './topic-text.ts'

/** A consumer group: its members, its lag, its failing events and its dead letters. */
export function GroupPage({ topic, group }: { readonly topic: string; readonly group: string }) {
  const text = topicText.value
  const polled = useApi<TopicSummary>(apiPath`/v1/topics/${topic}`)
  const path = apiPath`/v1/topics/${topic}/groups/${group}/dead-letters`
  const letters = usePage<DeadEvent>(path)
  const found = polled.found?.groups.find(({ name }) => name === group)
  if (polled.found !== undefined && found === undefined) return <NotFound />
  return (
    <>
      <PageHead
        title={group}
        crumbs={[
          [shellText.value.sections.topics, href(['topics'])],
          [topic, href(['topics', topic])],
        ]}
      />
      <Loaded of={{ ...polled, found }}>
        {({ lag, oldest_at_ms, failing, dead_letters, processes }) => (
          <Facts
            of={[
              [text.lag, polled.found?.is_external ? text.unknown : <Count of={lag} />],
              [text.oldest, oldest_at_ms !== undefined && <Time ms={oldest_at_ms} />],
              [text.failing.title, <Count of={failing} isBad />],
              [text.deadLetters, <Count of={dead_letters} isBad />],
              [
                text.members,
                processes.map(({ name }) => name).join(', ') || <Badge tone="warn">{text.noMembers}</Badge>,
              ],
            ]}
          />
        )}
      </Loaded>
      {found !== undefined && found.failing > 0 && <FailingEvents topic={topic} group={group} />}
      <h2>{text.deadLetters}</h2>
      <PagedTable
        of={letters}
        keyOf={({ position }) => position}
        empty={text.noDeadLetters}
        columns={[
          { title: text.key, kind: 'name', cell: ({ key }) => key },
          { title: text.data, kind: 'text', cell: ({ data }) => <JsonPreview of={data} /> },
          {
            title: text.error,
            kind: 'text',
            cell: (letter) => <ErrorReport message={letter.error} details={letter.error_details} />,
          },
          { title: text.attempts, kind: 'number', cell: ({ attempts }) => attempts },
          { title: text.failed, cell: (letter) => <Time ms={letter.failed_at_ms} /> },
          {
            title: shellText.value.actions,
            kind: 'actions',
            cell: ({ key, position }) =>
              (['retry', 'discard'] as const).map((action) => (
                <ChangeButton
                  key={action}
                  label={text[action].label(key)}
                  confirm={{
                    ...text[action],
                    title: text[action].title(key),
                    isDestructive: action === 'discard',
                  }}
                  run={async () => {
                    const { changed } = await send<Changed>('POST', `${path}/${position}/${action}`)
                    if (!changed) throw new Error(text.unchanged)
                    return text[action].done
                  }}
                >
                  {text[action].verb}
                </ChangeButton>
              )),
          },
        ]}
      />
    </>
  )
}
