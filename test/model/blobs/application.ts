import { HEADER_BYTES } from '../../../src/blocks/blob/blob-rows.ts'
import { sleep } from '../../../src/blocks/core/block-context.ts'
import { bytesCodec, type DureError } from '../../../src/entries/index.ts'
import { verify } from '../../support/guarantee.ts'
import { HOUR_MS, pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import type { World } from '../harness/world.ts'
import { type Operation, operation, type Setup, setup } from './generator.ts'
import { guarantees, type History, type Put, type Read } from './guarantees.ts'

const PIECE_BYTES = 50_000
/** Longer than a TTL and a grace period together. */
const ALL_DUE_MS = 3 * HOUR_MS

/** Workers upload, so that uploads crash. Puts and reads continue while later operations run. */
function create(world: World, drawn: Setup): Application<Operation> {
  const history: History = { ...drawn, puts: [], reads: [], deletions: [], surplusBytes: 0 }
  const files = world.producers[0]!.blobs('files', drawn)
  const reader = world.spawn('reader')
  const uploading = new Set<Put>()

  function put(asked: Extract<Operation, { kind: 'put' }>): void {
    const worker = pick(world.workers, asked.worker)!
    if (worker.state !== 'up') return
    const id = history.puts.length
    const content = Buffer.concat(asked.pieces.map((byte) => Buffer.alloc(PIECE_BYTES, byte)))
    const call: Put = {
      ...asked,
      content,
      startMs: Date.now(),
      from: world.log(`put ${id} starts`),
      to: Infinity,
    }
    history.puts.push(call)
    uploading.add(call)
    worker.onExit.add(() => uploading.delete(call))
    async function* source() {
      yield content
      await sleep(worker.connection.runtime, world.shortened(asked.end.pauseMs))
      if (asked.end.throws) throw Object.assign(new Error('the source broke'), { code: 'source' })
    }
    const end = (outcome: string): void => {
      uploading.delete(call)
      if (worker.state === 'up') Object.assign(call, { outcome, to: world.log(`put ${id}: ${outcome}`) })
    }
    worker.dure
      .blobs('files', drawn)
      .put(asked.key, source(), { ...asked.options, metadata: id })
      .then(
        () => end('stored'),
        (error: DureError) => end(error.code ?? `${error}`),
      )
  }

  async function read({
    key,
    start,
    pauseMs,
  }: {
    key: string
    start: number
    pauseMs: number
  }): Promise<void> {
    const [from, startMs] = [world.log(`get ${key}`), Date.now()]
    const blob = await files.get(key)
    const found = blob?.metadata
    const call: Read = { key, start, found, from, to: world.log(`found put ${found}`), atMs: Date.now() }
    history.reads.push(call)
    void sleep((await reader).connection.runtime, world.shortened(pauseMs))
      .then(() => blob?.bytes({ start }))
      .catch((error: DureError) => error.code ?? `${error}`)
      .then((outcome) => Object.assign(call, { outcome, tookMs: Date.now() - startMs }))
  }

  async function apply(asked: Operation): Promise<void> {
    if (asked.kind === 'put') return put(asked)
    if (asked.kind === 'read') return read(asked)
    const from = world.log(asked.kind)
    const keys = await (asked.kind === 'prune'
      ? files.prune({ keepLast: asked.keepLast })
      : files.delete(asked.key).then(() => [asked.key]))
    for (const key of keys) history.deletions.push({ key, from, to: world.log(`deleted ${key}`) })
  }

  let finishedMs: number | undefined
  return {
    start: async () => void (await reader),
    apply,
    async finish() {
      if (uploading.size > 0) return ['uploads']
      if (finishedMs === undefined) for (const key of 'abc') await read({ key, start: 0, pauseMs: 0 })
      finishedMs ??= Date.now()
      if (history.reads.some(({ tookMs }) => tookMs === undefined)) return ['reads']
      return world.environment.isVirtual && Date.now() < finishedMs + ALL_DUE_MS ? ['collection'] : []
    },
    async check() {
      if (world.environment.isVirtual) {
        const rows = world.observer.keyspace('dure-blobs-files', { codec: bytesCodec })
        for await (const { value } of rows.list({ prefix: 'chunk/' }))
          history.surplusBytes += value.length - HEADER_BYTES
        for await (const { sizeBytes } of files.list()) history.surplusBytes -= sizeBytes
      }
      verify(guarantees, history)
    },
    cleanUp: async () => void (await files.prune({ keepLast: 0 })),
  }
}

export const blobs: Feature<Setup, Operation> = { setup, operation, permanentRows: /^$/, create }
