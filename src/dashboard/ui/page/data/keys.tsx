import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { Contents } from '../../../../server/api/console/lists.ts'
import type { KeyReplica } from '../../../../server/observer/dashboard-state.ts'
import { formatCount } from '../../common/scale.ts'
import { type KeyRow, markChanged } from '../../view/key-rows.ts'
import { messages, Text } from '../language.tsx'
import { putValue, urlOf } from '../polling/server.ts'
import { useRoute } from '../polling/use-polled.ts'
import { isReadOnly } from '../shell/console-info.ts'
import { address, hrefWith, replaceAddress } from '../shell/location.ts'
import { hasNodes, moments, selectedAt } from '../state.ts'
import { useKeyspaces } from './keyspaces.tsx'

const PAGE_SIZE = 50
const EACH_SECOND = { intervalMs: 1_000 } as const
/**
 * The polling interval for the keyspace menu. It is long because the menu is usually closed; hovering or focusing it
 * also refreshes it.
 */
const MENU_INTERVAL_MS = 10_000
/** The debounce delay of the key prefix input. */
const TYPING_MS = 200

interface Page {
  readonly rows: readonly KeyRow[]
  readonly next: string | null
}

/** The keys of a keyspace, updated live. */
export function Keys() {
  const [reached, setReached] = useState(0)
  const [hasMenu, setHasMenu] = useState(true)
  const { items, error } = useKeyspaces({
    intervalMs: hasMenu ? MENU_INTERVAL_MS : undefined,
    revision: reached,
  })
  const isWaiting = items === undefined ? error !== undefined : items.length === 0
  useEffect(() => setHasMenu(!isWaiting), [isWaiting])
  if (items === undefined) return <p class="quiet">{error ?? messages.value.contents.looking}</p>
  if (items.length > 0) return <KeysOf items={items} readNames={() => setReached(reached + 1)} />
  return (
    <p class="empty">
      <Text of={messages.value.keys.none} />
    </p>
  )
}

interface KeysOfProps {
  readonly items: readonly Contents['keyspaces'][]
  readonly readNames: () => void
}

function KeysOf({ items, readNames }: KeysOfProps) {
  const keyspaces = items.map(({ name }) => name)
  const keyspace = address.value.query.keyspace ?? (keyspaces.includes('default') ? 'default' : keyspaces[0]!)
  // The address may name a keyspace that is internal, empty, or beyond the first page of the list.
  if (!keyspaces.includes(keyspace)) keyspaces.push(keyspace)
  const [prefix, setPrefix] = useState('')
  const [selected, setSelected] = useState<string | undefined>(undefined)
  const isInLog = items.some(({ name, hasSettings }) => name === keyspace && !hasSettings)
  const { index, note } = chosenIndex(isInLog)
  const { page, error } = useKeys(keyspace, prefix, { isPast: index !== undefined, isInLog })
  const isLater = (version: number): boolean => index !== undefined && version > index
  const names = messages.value.keys
  const row = page?.rows.find((found) => found.key === selected && !isLater(found.version))
  return (
    <>
      <div class="filter">
        <label>
          {names.keyspace}
          <select
            value={keyspace}
            onFocus={readNames}
            onPointerEnter={readNames}
            onChange={(event) => {
              replaceAddress(hrefWith({ keyspace: event.currentTarget.value }))
              setSelected(undefined)
            }}
          >
            {keyspaces.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
        <label class="wide">
          {names.prefix}
          <input
            type="search"
            value={prefix}
            spellcheck={false}
            onInput={(event) => setPrefix(event.currentTarget.value)}
          />
        </label>
      </div>
      {note !== undefined && <p class="quiet">{note}</p>}
      {error !== undefined && <p class="problem">{error}</p>}
      <div class={row === undefined ? '' : 'with-value'}>
        {page !== undefined && (
          <KeysTable page={page} prefix={prefix} selected={selected} select={setSelected} isLater={isLater} />
        )}
        {row !== undefined && (
          <Value key={row.key} keyspace={keyspace} row={row} close={() => setSelected(undefined)} />
        )}
      </div>
    </>
  )
}

/**
 * Returns the cluster's commit index at the time selected on the timeline, with a note for the user. Key versions are
 * comparable to that index only if the keyspace is stored in the cluster's main Raft log (`isInLog`); otherwise the
 * index is omitted.
 */
function chosenIndex(isInLog: boolean): { readonly index?: number; readonly note?: string } {
  if (selectedAt.value === undefined) return {}
  const names = messages.value.keys
  if (!isInLog) return { note: names.ownVersions }
  const indexes = moments.value.flatMap(({ statistics }) => statistics?.commit_index ?? [])
  if (indexes.length === 0) return { note: names.noIndex }
  const index = Math.max(...indexes)
  return { index, note: names.asOf(formatCount(index)) }
}

interface KeysTableProps {
  readonly page: Page
  readonly prefix: string
  readonly selected: string | undefined
  readonly select: (key: string) => void
  /** Whether a row was written after the selected time. */
  readonly isLater: (version: number) => boolean
}

function KeysTable({ page: { rows, next }, prefix, selected, select, isLater }: KeysTableProps) {
  const names = messages.value.keys
  if (rows.length === 0)
    return <p class="empty">{prefix === '' ? names.isEmpty : names.noneBegins(prefix)}</p>
  return (
    <div class="scroll">
      <table class="keys">
        <thead>
          <tr>
            <th scope="col">{names.key}</th>
            <th scope="col">{names.value}</th>
            <th scope="col" class="number">
              {names.version}
            </th>
          </tr>
        </thead>
        <tbody>
          {rows.map(({ key, version, isNews, ...row }) => (
            <tr
              key={`${key}@${version}`}
              class={`${key === selected ? 'selected' : ''} ${isNews ? 'news' : ''}`}
            >
              <th scope="row">
                {isLater(version) ? (
                  key
                ) : (
                  <button type="button" onClick={() => select(key)}>
                    {key}
                  </button>
                )}
              </th>
              <td>
                {isLater(version) ? (
                  <span class="tag">{names.writtenSince}</span>
                ) : (
                  (row.siblings?.map((sibling, i) => <div key={i}>{preview(sibling)}</div>) ?? preview(row))
                )}
              </td>
              <td class="number">{formatCount(version)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {next !== null && <p class="quiet">{names.first(rows.length)}</p>}
    </div>
  )
}

const preview = ({ value, value_encoding }: Pick<KeyRow, 'value' | 'value_encoding'>): string =>
  value_encoding === undefined
    ? value.slice(0, 300)
    : messages.value.keys.bytes(formatCount((value.length * 3) >> 2))

interface ValueProps {
  readonly keyspace: string
  readonly row: KeyRow
  readonly close: () => void
}

/** The editor of one value. It writes with compare-and-set against the version that was read. */
function Value({ keyspace, row, close }: ValueProps) {
  const [read, setRead] = useState(row)
  const [text, setText] = useState(row.value)
  const [said, setSaid] = useState<{ readonly text: string; readonly isError: boolean } | undefined>(
    undefined,
  )
  const mayChange =
    !isReadOnly.value &&
    selectedAt.value === undefined &&
    row.siblings === undefined &&
    row.value_encoding === undefined &&
    row.key_encoding === undefined
  const siblings = row.siblings?.map(({ value }) => value).join('\n\n')
  const isChangedElsewhere = row.version !== read.version
  const names = messages.value.keys
  const take = (newest: KeyRow): void => {
    setRead(newest)
    setText(newest.value)
  }
  useEffect(() => {
    if (isChangedElsewhere && text === read.value) take(row)
  }, [row.version])
  const save = async (): Promise<void> => {
    try {
      const version = await putValue(keyspace, row.key, text, read.version)
      setRead({ ...row, value: text, version })
      setSaid({ text: names.written(formatCount(version)), isError: false })
    } catch (error) {
      setSaid({ text: (error as Error).message, isError: true })
    }
  }
  return (
    <form
      class="value"
      onSubmit={(event) => {
        event.preventDefault()
        void save()
      }}
    >
      <div class="value-head">
        <h3>{row.key}</h3>
        <button type="button" onClick={close}>
          {names.close}
        </button>
      </div>
      <label class="unseen" for="value">
        {names.value}
      </label>
      <textarea
        id="value"
        spellcheck={false}
        readOnly={!mayChange}
        value={siblings ?? (selectedAt.value === undefined ? text : row.value)}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <div class="value-foot">
        {mayChange && (
          <button type="submit" disabled={text === read.value}>
            {names.write(formatCount(read.version))}
          </button>
        )}
        {mayChange && isChangedElsewhere && text !== read.value && read.version < row.version && (
          <button type="button" onClick={() => take(row)}>
            {names.wasWritten(formatCount(row.version))}
          </button>
        )}
        <output class={said?.isError ? 'problem' : 'quiet'}>{said?.text}</output>
      </div>
      {hasNodes.value && selectedAt.value === undefined && <Replicas keyspace={keyspace} name={row.key} />}
    </form>
  )
}

/** The version on each replica. During a network partition, the minority's replicas fall behind. */
function Replicas({ keyspace, name }: { readonly keyspace: string; readonly name: string }) {
  const { found } = useRoute<{ copies: KeyReplica[] }>(
    '/v1/dashboard/copies',
    { keyspace, key: name },
    EACH_SECOND,
  )
  const copies = found?.copies ?? []
  const names = messages.value.keys
  const newest = Math.max(...copies.map(({ version }) => version ?? 0))
  return (
    <div class="copies">
      <h4>{names.copies}</h4>
      <ul>
        {moments.value.map(({ node }) => {
          const copy = copies.find((found) => found.node === node)
          const isOld = copy !== undefined && copy.version !== newest
          const said =
            copy === undefined
              ? names.noAnswer
              : copy.version === null
                ? names.notThere
                : names.ofVersion(formatCount(copy.version))
          return (
            <li key={node} class={copy === undefined ? 'quiet' : isOld ? 'old' : ''}>
              <b>{node}</b> {said}
            </li>
          )
        })}
      </ul>
    </div>
  )
}

/** Polls the first page of keys, and marks the rows that have changed since the last response. */
function useKeys(
  keyspace: string,
  typed: string,
  { isPast, isInLog }: Record<'isPast' | 'isInLog', boolean>,
) {
  const [prefix, setPrefix] = useState(typed)
  useEffect(() => {
    const timer = setTimeout(() => setPrefix(typed), TYPING_MS)
    return () => clearTimeout(timer)
  }, [typed])
  // Use a strong read when a past time is selected, because a lagging node may still have a value that was replaced
  // before that time.
  const consistency = isPast ? 'strong' : 'eventual'
  const query = { keyspace, limit: String(PAGE_SIZE), consistency, prefix: prefix || undefined }
  const { found, error, question } = useRoute<Page>('/v1/range', query, { ...EACH_SECOND, isInLog })
  const before = useRef<(Page & { readonly question: string | undefined }) | undefined>(undefined)
  const page = useMemo(() => {
    if (found === undefined) return undefined
    const known = before.current?.question === question ? before.current?.rows : undefined
    before.current = { question, rows: markChanged(found.rows, known), next: found.next }
    return before.current
  }, [found])
  return { page: isPast && question !== urlOf('/v1/range', query) ? undefined : page, error }
}
