import { useSignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import type { QueueActivityResponse } from '../../../../server/api/blocks/activity-routes.ts'
import { formatCount } from '../../common/scale.ts'
import { apiPath, useApi } from '../shell/api.ts'
import { Empty, Loaded } from '../shell/loaded.tsx'
import { address, hrefWith } from '../shell/location.ts'
import { Badge, duration } from '../shell/parts.tsx'
import { queueText } from './job-state.tsx'
import { MinuteChart } from './minute-chart.tsx'

/** The polling interval. Workers store their counts only every 5 to 10 seconds. */
const INTERVAL_MS = 5_000

/** Shows charts of a queue's last hour, and lists the job keys with the most attempts and the largest backlogs. */
export function QueueActivity({ queue }: { readonly queue: string }) {
  const text = queueText.value.activity
  return (
    <section class="queue-activity">
      <h2>{text.title}</h2>
      <Loaded of={useApi<QueueActivityResponse>(apiPath`/v1/queues/${queue}/activity`, {}, INTERVAL_MS)}>
        {(activity) => (
          <>
            {activity.total.done + activity.total.failed === 0 ? (
              <Empty text={text.none} />
            ) : (
              <Charts {...activity} />
            )}
            <div class="top-keys">
              <KeyLinks
                title={text.busiestKeys}
                keys={activity.busiest_keys}
                countOf={({ done, failed }) => (
                  <>
                    {formatCount(done + failed)}{' '}
                    {failed > 0 && <span class="problem">{text.failed(failed)}</span>}
                  </>
                )}
              />
              <KeyLinks
                title={activity.is_backlog_partial ? text.someBacklogKeys : text.backlogKeys}
                keys={activity.backlog_keys}
                countOf={({ jobs, is_partial, paused }) => (
                  <>
                    {`${formatCount(jobs)}${is_partial ? '+' : ''}`}
                    {paused && <Badge tone="warn">{queueText.value.paused}</Badge>}
                  </>
                )}
              />
            </div>
          </>
        )}
      </Loaded>
    </section>
  )
}

function percent(part: number, whole: number): string {
  const value = (100 * part) / whole
  return value > 0 && value < 0.1 ? '<0.1%' : `${Number(value.toFixed(1))}%`
}

function Charts({ minutes, total }: QueueActivityResponse) {
  const text = queueText.value.activity
  const selected = useSignal<number | undefined>(undefined)
  const shown = selected.value === undefined ? total : minutes[selected.value]!
  const attempts = shown.done + shown.failed
  const shared = { selected, startsAtMs: minutes.map((minute) => minute.start_at_ms) }
  const perMinute = (value: number): string => text.perMinute(formatCount(value))
  return (
    <div class="minute-charts">
      <MinuteChart
        {...shared}
        title={text.throughput}
        reading={[formatCount(shown.done), text.done]}
        bars={minutes.map(({ done }) => done)}
        format={perMinute}
      />
      <MinuteChart
        {...shared}
        title={text.failures}
        reading={[
          formatCount(shown.failed),
          attempts === 0 ? text.noAttempts : text.ofAttempts(percent(shown.failed, attempts)),
        ]}
        bars={minutes.map(({ failed }) => failed)}
        format={perMinute}
        isBad
      />
      {(['wait', 'run'] as const).map((kind) => {
        const latency = shown[kind]
        return (
          <MinuteChart
            {...shared}
            key={kind}
            title={text[kind]}
            reading={
              latency
                ? [duration(latency.median_ms), text.latency(duration(latency.p95_ms))]
                : ['–', text.noAttempts]
            }
            bars={minutes.map((minute) => minute[kind]?.median_ms ?? 0)}
            backBars={minutes.map((minute) => minute[kind]?.p95_ms ?? 0)}
            format={duration}
          />
        )
      })}
    </div>
  )
}

interface KeyLinksProps<Item> {
  readonly title: string
  readonly keys: readonly Item[]
  readonly countOf: (item: Item) => ComponentChildren
}

/** Each link filters the jobs by its key. */
function KeyLinks<Item extends { readonly key: string }>({ title, keys, countOf }: KeyLinksProps<Item>) {
  if (keys.length === 0) return null
  return (
    <div>
      <h3>{title}</h3>
      <ol>
        {keys.map((item) => (
          <li key={item.key}>
            <a
              href={hrefWith({ key: item.key })}
              title={item.key}
              aria-current={item.key === address.value.query.key}
            >
              <b>{item.key}</b> <span>{countOf(item)}</span>
            </a>
          </li>
        ))}
      </ol>
    </div>
  )
}
