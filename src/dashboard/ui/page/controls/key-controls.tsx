import { useState } from 'preact/hooks'
import type { KeyPage, KeySummary } from '../../../../server/api/blocks/control-routes.ts'
import { href } from '../../view/address.ts'
import { shortKey } from '../../view/short-key.ts'
import { shellText } from '../language.tsx'
import { queueText } from '../queues/job-state.tsx'
import { useApi } from '../shell/api.ts'
import { Loaded } from '../shell/loaded.tsx'
import { address } from '../shell/location.ts'
import { Badge, Count } from '../shell/parts.tsx'
import { Table } from '../shell/table.tsx'
import { controlText, KeyButtons, type KeyOwner, keysPath } from './control-buttons.tsx'

const PAGE_SIZE = '10'
/** The first page reads the rows of all keys, to find the paused ones. */
const INTERVAL_MS = 5_000
/** Servers and proxies refuse longer URLs. */
const ENCODED_KEY_CHARACTERS_MAX = 7_000

/** Shows the key that the URL selects, or else the keys that are paused or have their own limits. */
export function KeyControls(owner: KeyOwner) {
  const { key } = address.value.query
  if (key === undefined) return <AllKeys key={owner.name} {...owner} />
  if (encodeURIComponent(key).length <= ENCODED_KEY_CHARACTERS_MAX)
    return <OneKey owner={owner} selected={key} />
  // The state of this key cannot be requested, but it can be changed, and then appears in the list.
  return (
    <>
      <div class="list-filters">
        <h2>{controlText.value.oneKey}</h2>
        <KeyButtons owner={owner} of={{ key, limits: {}, paused: false }} />
      </div>
      <AllKeys key={owner.name} {...owner} />
    </>
  )
}

function OneKey({ owner, selected }: { readonly owner: KeyOwner; readonly selected: string }) {
  return (
    <section class="key-controls">
      <h2>{controlText.value.oneKey}</h2>
      <Loaded of={useApi<KeySummary>(`${keysPath(owner)}/state`, { key: selected })}>
        {(found) => <KeyTable owner={owner} items={[found]} />}
      </Loaded>
    </section>
  )
}

function AllKeys(owner: KeyOwner) {
  const { firstPage, nextPage } = shellText.value
  // The URL's cursor belongs to the list of jobs or runs.
  const [cursor, setCursor] = useState<string | undefined>(undefined)
  const polled = useApi<KeyPage>(keysPath(owner), { limit: PAGE_SIZE, cursor }, INTERVAL_MS)
  const next = polled.found?.next ?? undefined
  const hasPages = cursor !== undefined || next !== undefined
  if (!hasPages && polled.error === undefined && !polled.found?.items.length) return null
  return (
    <section class="key-controls">
      <h2>{controlText.value.title}</h2>
      <Loaded of={polled}>{(page) => <KeyTable owner={owner} items={page.items} />}</Loaded>
      {hasPages && (
        <p class="pager">
          {cursor !== undefined && (
            <button type="button" onClick={() => setCursor(undefined)}>
              {firstPage}
            </button>
          )}
          {next !== undefined && (
            <button type="button" onClick={() => setCursor(next)}>
              {nextPage}
            </button>
          )}
        </p>
      )}
    </section>
  )
}

function describeLimits({ concurrency, per_second }: KeySummary['limits']): string {
  const text = controlText.value
  return [concurrency && text.concurrency(concurrency), per_second && text.rate(per_second)]
    .filter(Boolean)
    .join(', ')
}

interface KeyTableProps {
  readonly owner: KeyOwner
  readonly items: readonly KeySummary[]
}

function KeyTable({ owner, items }: KeyTableProps) {
  const text = controlText.value
  return (
    <Table
      items={items}
      keyOf={({ key }) => key}
      empty={shellText.value.emptyPage}
      columns={[
        {
          title: text.key,
          kind: 'name',
          cell: ({ key }) => (
            <a href={href([owner.section, owner.name], { key })} title={key}>
              {shortKey(key, 48)}
            </a>
          ),
        },
        {
          title: text.state,
          cell: ({ paused }) =>
            paused ? (
              <Badge tone="warn">{queueText.value.paused}</Badge>
            ) : (
              <span class="quiet">{text.active}</span>
            ),
        },
        { title: text.backlog[owner.section], kind: 'number', cell: (each) => <Count of={each.backlog} /> },
        {
          title: text.ownLimits,
          cell: ({ limits }) => describeLimits(limits) || <span class="quiet">{text.noLimits}</span>,
        },
        {
          title: shellText.value.actions,
          kind: 'actions',
          cell: (each) => <KeyButtons owner={owner} of={each} />,
        },
      ]}
    />
  )
}
