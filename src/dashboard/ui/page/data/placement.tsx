import { useEffect, useState } from 'preact/hooks'
import { SLOTS } from '../../../../protocols/placement/place-slots.ts'
import type {
  KeyPlacement,
  Partitions as PartitionsJson,
  PrimaryReplicas,
  Shares,
} from '../../../../server/observer/placement-json.ts'
import { formatCount } from '../../common/scale.ts'
import { href } from '../../view/address.ts'
import { ringLayout } from '../../view/ring-layout.ts'
import { messages } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import { type Polled, useRoute } from '../polling/use-polled.ts'
import { Loaded } from '../shell/loaded.tsx'
import { NotFound, PageHead } from '../shell/parts.tsx'
import { Table } from '../shell/table.tsx'
import { leaderOf, moments } from '../state.ts'
import { dataText } from './data-text.ts'
import { describeReplication } from './keyspaces.tsx'

/** Where the replicas of a keyspace with its own replication or sharding are. */
export function PlacementPage({ name }: { readonly name: string }) {
  const { items, error, hasMore, more } = useContents('placements')
  const found = items?.find((keyspace) => keyspace.name === name)?.settings
  useEffect(() => {
    if (found === undefined && hasMore) more()
  }, [items?.length])
  if (items !== undefined && found === undefined && !hasMore) return <NotFound />
  return (
    <>
      <PageHead
        title={name}
        crumbs={[[dataText.value.tabs.keyspaces, href(['data', 'keyspaces'])]]}
        badge={found && <small class="quiet">{describeReplication(found)}</small>}
      />
      <Loaded of={{ found, error }}>
        {({ copy }) => (
          <>
            {copy === 'quorum' && <Leaderless name={name} />}
            {copy === 'consensus' && <Partitions name={name} />}
            {copy === 'primary' && <Replicas name={name} />}
          </>
        )}
      </Loaded>
    </>
  )
}

const usePlacement = <Result,>(
  ask: 'where' | 'distribution',
  keyspace: string,
  key?: string,
): Polled<Result> => useRoute('/v1/dashboard/placement', { ask, keyspace, key })

const Loading = ({ error }: { readonly error: string | undefined }) => (
  <p class="quiet">{error ?? messages.value.contents.looking}</p>
)

/** The number of keys on each node, and the replicas of a key that the user types. */
function Leaderless({ name }: { readonly name: string }) {
  const [key, setKey] = useState('')
  const names = messages.value.keyspaces
  const { found, error } = usePlacement<Shares>('distribution', name)
  return (
    <div class="placement card">
      <div>
        <div class="filter">
          <label class="wide">
            {names.where}
            <input
              type="search"
              value={key}
              spellcheck={false}
              onInput={(event) => setKey(event.currentTarget.value)}
            />
          </label>
        </div>
        {found === undefined ? <Loading error={error} /> : <Sizes found={found} />}
      </div>
      {key === '' ? <p class="quiet">{names.whereHint}</p> : <KeyPlacementRing keyspace={name} name={key} />}
    </div>
  )
}

function Sizes({ found: { nodes, away } }: { readonly found: Shares }) {
  const names = messages.value.keyspaces
  const most = Math.max(1, ...nodes.map(({ keys }) => keys))
  return (
    <table class="sizes">
      <thead>
        <tr>
          <th scope="col">{messages.value.nodes.node}</th>
          <th scope="col" class="number">
            {names.keys}
          </th>
          <th scope="col">{names.share}</th>
        </tr>
      </thead>
      <tbody>
        {nodes.map(({ node, keys }) => (
          <tr key={node}>
            <th scope="row">{node}</th>
            <td class="number">{formatCount(keys)}</td>
            <td>
              <i style={{ width: `${(100 * keys) / most}%` }} />
            </td>
          </tr>
        ))}
        {away.map((node) => (
          <tr key={node}>
            <th scope="row">{node}</th>
            <td class="number">–</td>
            <td class="problem">{names.away}</td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

const [SIZE, CENTER, RADIUS, NODE_RADIUS] = [{ x: 380, y: 300 }, { x: 190, y: 138 }, 104, 20]
const KEY_CHARACTERS_MAX = 18

/** Draws the nodes in a ring, with lines from the key to its replicas. */
function KeyPlacementRing({ keyspace, name }: { readonly keyspace: string; readonly name: string }) {
  const { found, error } = usePlacement<KeyPlacement>('where', keyspace, name)
  const names = messages.value.keyspaces
  if (found === undefined || found.key !== name) return <Loading error={error} />
  const newest = Math.max(...found.nodes.map(({ version }) => version))
  const places = ringLayout(
    moments.value.map(({ node }) => node),
    CENTER,
    RADIUS,
  )
  const copies = found.nodes.map((copy) => {
    const { state, version, keeps } = copy
    const isOld = state !== 'away' && version < newest
    const said =
      state === 'away'
        ? names.away
        : state === 'deleted'
          ? names.deleted
          : version === 0
            ? messages.value.keys.notThere
            : isOld
              ? names.old
              : keeps
                ? ''
                : names.forAnother
    return { ...copy, said, kind: state === 'away' ? 'gone' : isOld || version === 0 ? 'old' : 'kept' }
  })
  return (
    <figure>
      <svg class="ring keeps" viewBox={`0 0 ${SIZE.x} ${SIZE.y}`} role="img" aria-label={described(copies)}>
        {copies.map(({ node, kind }) => {
          const to = places.get(node)
          return (
            to !== undefined && (
              <line key={node} class={kind} x1={CENTER.x} y1={CENTER.y} x2={to.x} y2={to.y} />
            )
          )
        })}
        {[...places].map(([node, { x, y }]) => {
          const copy = copies.find((each) => each.node === node)
          return (
            <g key={node} class={copy?.kind ?? 'none'} transform={`translate(${x} ${y})`}>
              <circle r={NODE_RADIUS} />
              <text y="5">{node}</text>
              <text class="label" y={NODE_RADIUS + 16}>
                {copy?.said}
              </text>
            </g>
          )
        })}
        <text class="key" x={CENTER.x} y={CENTER.y + 5}>
          {name.length > KEY_CHARACTERS_MAX ? `${name.slice(0, KEY_CHARACTERS_MAX - 1)}…` : name}
        </text>
      </svg>
      <figcaption class="quiet">{names.slot(formatCount(found.slot), formatCount(SLOTS))}</figcaption>
    </figure>
  )
}

const described = (copies: readonly { readonly node: number; readonly said: string }[]): string =>
  copies
    .map(({ node, said }) => messages.value.nodes.described(node, said || messages.value.keyspaces.newest))
    .join('. ')

/**
 * Lists a keyspace's partitions. Key counts come from a cached response, but leaders come from the live dashboard
 * state, so that a failover shows immediately.
 */
function Partitions({ name }: { readonly name: string }) {
  const { found, error } = usePlacement<PartitionsJson>('distribution', name)
  const names = messages.value.keyspaces
  if (found === undefined) return <Loading error={error} />
  const all = found.partitions.map((each) => ({ ...each, leader: leaderOf(each.partition) }))
  const unled = all.flatMap(({ partition, leader }) => (leader === undefined ? [partition] : []))
  return (
    <>
      <p class={unled.length > 0 ? 'problem' : ''}>
        {unled.length > 0 ? names.unled(unled) : names.allLed(all.length)}
      </p>
      <Table
        items={all}
        keyOf={({ partition }) => String(partition)}
        empty=""
        columns={[
          {
            title: names.partition,
            kind: 'name',
            cell: ({ partition, splitsInto }) => (
              <>
                {partition}
                <Becomes next={splitsInto} />
              </>
            ),
          },
          {
            title: names.leader,
            cell: ({ leader }) => leader ?? <span class="problem">{names.noLeader}</span>,
          },
          {
            title: names.nodes,
            cell: ({ nodes, movesTo, reason }) => (
              <span title={reason}>
                {nodes.join(', ')}
                <Becomes next={movesTo} />
              </span>
            ),
          },
          {
            title: names.keys,
            kind: 'number',
            cell: ({ size }) => (size === undefined ? '–' : formatCount(size.keys)),
          },
          { title: names.from, kind: 'text', cell: ({ from }) => from },
        ]}
      />
    </>
  )
}

const Becomes = ({ next }: { readonly next: readonly number[] | undefined }) =>
  next === undefined ? null : <strong> → {next.join(', ')}</strong>

/** The replication lag of each replica behind the primary. */
function Replicas({ name }: { readonly name: string }) {
  const { found, error } = usePlacement<PrimaryReplicas>('where', name)
  const names = messages.value.keyspaces
  if (found === undefined) return <Loading error={error} />
  return (
    <Table
      items={found.copies}
      keyOf={({ node }) => String(node)}
      empty=""
      columns={[
        { title: messages.value.nodes.node, kind: 'name', cell: ({ node }) => node },
        {
          title: names.copy,
          cell: ({ state }) => (
            <span class={state === 'away' ? 'problem' : ''}>{names.states[state] ?? state}</span>
          ),
        },
        {
          title: names.behind,
          kind: 'number',
          cell: ({ state, behind }) => (state === 'away' ? '–' : formatCount(behind)),
        },
      ]}
    />
  )
}
