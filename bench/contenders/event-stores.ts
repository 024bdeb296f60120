/** An event store on PostgreSQL, as `postgres-events` uses it. */
export interface EventStorePeer extends AsyncDisposable {
  readonly library: string
  /** Appends one event to a stream, in the cheapest way that the library has. */
  append(stream: string): Promise<unknown>
  /** Folds a stream that is in no cache, and appends one event to it. */
  command(stream: string): Promise<unknown>
  /** Reads a stream, and returns its length. */
  read(stream: string): Promise<number>
  /** Runs `COUNT_SQL` for each event, with a checkpoint in the same transaction. */
  project(onEvent: () => void): Promise<AsyncDisposable>
  subscribe(onEvent: () => void): Promise<AsyncDisposable>
}

export const newEvent = () => ({
  type: 'added',
  data: { sku: crypto.randomUUID(), count: 1, note: 'x'.repeat(100) },
})

export const evolve = (items: number, { data }: ReturnType<typeof newEvent>): number => items + data.count

export const CREATE_SQL = 'create table if not exists cart (id text primary key, items int)'
export const COUNT_SQL =
  'insert into cart values ($1, 1) on conflict (id) do update set items = cart.items + 1'
