import type { QueueDetails, QueueSummary } from '../../../../server/api/blocks/queue-routes.ts'
import { formatCount } from '../../common/scale.ts'
import { href } from '../../view/address.ts'
import { KeyControls } from '../controls/key-controls.tsx'
import { shellText } from '../language.tsx'
import { apiPath, send, useApi } from '../shell/api.ts'
import { ChangeButton } from '../shell/change-button.tsx'
import { Loaded } from '../shell/loaded.tsx'
import { Badge, Count, Facts, PageHead, span } from '../shell/parts.tsx'
import { JobList } from './job-list.tsx'
import { COUNTED_STATES, type CountedState, queueText, titleOf } from './job-state.tsx'
import { QueueActivity } from './queue-activity.tsx'

/**
 * The page for one queue. Its counts, activity and jobs load separately, so one slow or forbidden request does not hide
 * the other parts.
 */
export function QueuePage({ queue }: { readonly queue: string }) {
  const text = queueText.value
  const polled = useApi<QueueDetails>(apiPath`/v1/queues/${queue}`)
  const { found } = polled
  return (
    <>
      <PageHead
        title={queue}
        crumbs={[[shellText.value.sections.queues, href(['queues'])]]}
        badge={found && <QueueBadges queue={found} />}
      >
        {found && <PauseButton queue={found} />}
      </PageHead>
      <div class="queue-counts">
        <Loaded of={polled}>
          {(details) => (
            <>
              <Facts
                of={[
                  ...COUNTED_STATES.map(
                    (state) =>
                      [titleOf(state), <JobCount key={state} queue={details} state={state} />] as const,
                  ),
                  [text.oldestWait, details.oldest_wait_ms > 0 && span(details.oldest_wait_ms)],
                  [text.keyConcurrency, details.per_key?.concurrency],
                  [text.keyRate, details.per_key?.per_second],
                ]}
              />
            </>
          )}
        </Loaded>
      </div>
      <QueueActivity queue={queue} />
      <KeyControls section="queues" name={queue} />
      <JobList queue={queue} counts={found} />
    </>
  )
}

export const QueueBadges = ({ queue: { paused, retrying } }: { readonly queue: QueueSummary }) => (
  <>
    {paused && <Badge tone="warn">{queueText.value.paused}</Badge>}{' '}
    {retrying > 0 && <Badge tone="bad">{queueText.value.retrying(formatCount(retrying))}</Badge>}
  </>
)

export const JobCount = ({
  queue,
  state,
}: {
  readonly queue: QueueSummary
  readonly state: CountedState
}) => <Count of={queue[state]} isBad={state === 'failed'} href={href(['queues', queue.name], { state })} />

export function PauseButton({ queue: { name, paused } }: { readonly queue: QueueSummary }) {
  const { pause, resume } = queueText.value
  const { verb, done } = paused ? resume : pause
  const run = async (): Promise<string> => {
    await send('POST', apiPath`/v1/queues/${name}/${paused ? 'resume' : 'pause'}`)
    return done(name)
  }
  const confirm = { title: pause.title(name), detail: pause.detail, verb }
  return (
    <ChangeButton run={run} label={`${verb} ${name}`} {...(!paused && { confirm })}>
      {verb}
    </ChangeButton>
  )
}
