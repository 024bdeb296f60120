import { href } from '../../view/address.ts'
import { overviewMessages } from '../../view/messages/overview-messages.ts'
import {
  byServer,
  NO_COUNTS,
  type ServerGroup,
  type StoreCounts,
  type StoreRow,
  type StoresOverview,
  totalOf,
} from '../../view/stores-overview.ts'
import { language, messages } from '../language.tsx'
import { useApi } from '../shell/api.ts'
import { Search } from '../shell/list-filters.tsx'
import { Loaded } from '../shell/loaded.tsx'
import { address } from '../shell/location.ts'
import { Badge, Count, PageHead, type Tone } from '../shell/parts.tsx'
import { Table } from '../shell/table.tsx'
import { ROOT_URL } from './served-store.ts'
import { storesText as text } from './stores-text.ts'

type Counted = keyof StoreCounts

const COUNTED = Object.keys(NO_COUNTS) as Counted[]
/** The section of a store's console that lists what is counted. Its overview lists the failures. */
const SECTIONS: Readonly<Record<Counted, string>> = {
  jobs_waiting: 'queues',
  jobs_running: 'queues',
  events_behind: 'topics',
  dead_letters: 'overview',
  sagas_open: 'sagas',
  sagas_stuck: 'overview',
}
const TONES: Readonly<Record<StoreRow['state'], Tone>> = {
  open: 'good',
  moving: 'warn',
  unavailable: 'bad',
  unknown: 'neutral',
  unreadable: 'bad',
}

const isFailure = (name: Counted): boolean => name === 'dead_letters' || name === 'sagas_stuck'
const storeHref = (store: number, section = 'overview'): string =>
  `${ROOT_URL}stores/${store}/${href([section])}`

function titleOf(name: Counted): string {
  const { lanes } = messages.value
  return {
    jobs_waiting: lanes.jobs.name,
    jobs_running: overviewMessages[language.value].runningJobs,
    events_behind: lanes.events.name,
    dead_letters: lanes.deadLetters.name,
    sagas_open: lanes.sagas.name,
    sagas_stuck: lanes.stuckSagas.name,
  }[name]
}

/** The only page at the root of the console of `openStores`: all stores by server. `#/?key=` shows the store of a key. */
export function StoresPage() {
  const overview = useApi<StoresOverview>('/v1/stores')
  const { key } = address.value.query
  const isCurrent = overview.found !== undefined && overview.error === undefined
  return (
    <div class="stores">
      <PageHead title={text.value.all} badge={isCurrent && <OpenStores stores={overview.found.stores} />}>
        <Search label={text.value.key} verb={text.value.find} hrefOf={(key) => href([], { key })} />
      </PageHead>
      {key && <StoreOfKey of={key} />}
      <Loaded of={overview}>
        {(found) => (
          <>
            {found.error !== undefined && <p class="banner bad">{found.error}</p>}
            <Totals stores={found.stores} />
            {byServer(found).map((group) => (
              <Server key={group.name ?? ''} {...group} />
            ))}
          </>
        )}
      </Loaded>
    </div>
  )
}

function OpenStores({ stores }: Pick<StoresOverview, 'stores'>) {
  const tones = stores.map(({ state }) => TONES[state])
  const worst = (['bad', 'warn', 'neutral'] as const).find((tone) => tones.includes(tone)) ?? 'good'
  const open = stores.filter(({ state }) => state === 'open').length
  const isUnknown = worst === 'neutral'
  return (
    <Badge tone={worst}>{isUnknown ? text.value.states.unknown : text.value.open(open, stores.length)}</Badge>
  )
}

function StoreOfKey({ of: key }: { readonly of: string }) {
  return (
    <Loaded of={useApi<{ readonly number: number }>('/v1/store-of', { key }, 60_000)}>
      {({ number }) => (
        <p class="banner busy" role="status">
          <span>
            <a href={storeHref(number)}>{text.value.store(number)}</a>
            {text.value.found} <code>{key}</code>
          </span>
        </p>
      )}
    </Loaded>
  )
}

function Totals({ stores }: Pick<StoresOverview, 'stores'>) {
  const missing = stores.flatMap(({ number, counts }) => (counts === undefined ? [number] : []))
  const isWhole = missing.length === 0
  return (
    <>
      <div class="totals">
        {COUNTED.map((name) => {
          const total = totalOf(stores, name)
          return (
            <div key={name} class="card">
              {titleOf(name)}
              <b>
                {total === 0 && !isWhole ? (
                  <span class="quiet">0+</span>
                ) : (
                  <Count of={total} isLowerBound={!isWhole} isBad={isFailure(name)} />
                )}
              </b>
            </div>
          )
        })}
      </div>
      {!isWhole && <p class="left-out">{text.value.leftOut(missing)}</p>}
    </>
  )
}

function Server({ name, error, stores }: ServerGroup) {
  const { server, unlocated, size, silent, noStores, column, store, state, states } = text.value
  // The error of a server explains its unavailable stores, so it is not repeated for each of them.
  const explained = stores.filter(
    (row) => row.problem !== undefined && (error === undefined || row.state !== 'unavailable'),
  )
  return (
    <section>
      <h2>
        {name === undefined ? unlocated : server(name)}{' '}
        {error !== undefined && <Badge tone="bad">{silent}</Badge>}{' '}
        {stores.length > 0 && <small class="quiet">{size(stores.length)}</small>}
      </h2>
      {error !== undefined && <p class="banner bad">{error}</p>}
      {explained.map((row) => (
        <p key={row.number} class={`banner ${TONES[row.state] === 'bad' ? 'bad' : 'warn'}`}>
          {row.state === 'unreadable' && `${store(row.number)}: `}
          {row.problem}
        </p>
      ))}
      {(error === undefined || stores.length > 0) && (
        <Table
          items={stores}
          keyOf={({ number }) => String(number)}
          empty={noStores}
          columns={[
            {
              title: column,
              kind: 'name',
              cell: ({ number }) => <a href={storeHref(number)}>{store(number)}</a>,
            },
            { title: state, cell: (row) => <Badge tone={TONES[row.state]}>{states[row.state]}</Badge> },
            ...COUNTED.map((name) => ({
              title: titleOf(name),
              kind: 'number' as const,
              cell: ({ number, counts }: StoreRow) =>
                counts === undefined ? (
                  <span class="quiet">–</span>
                ) : (
                  <Count of={counts[name]} isBad={isFailure(name)} href={storeHref(number, SECTIONS[name])} />
                ),
            })),
          ]}
        />
      )}
    </section>
  )
}
