import type { Hono } from 'hono'
import type { Dure } from '../../src/entries/index.ts' // 'dure' in a project of your own
import { newApp } from '../serve/http.ts'
import { Checkpoints } from './checkpoints.ts'

const CHUNK_BYTES = 512 << 10

/** Checkpoints over HTTP. Both directions stream, so a checkpoint need not fit into memory. */
export async function checkpointsService(dure: Dure): Promise<Hono> {
  const checkpoints = await Checkpoints.open(dure)
  const app = newApp()

  app.put('/checkpoints/:name', async (context) =>
    context.json(await checkpoints.save(context.req.param('name'), inChunks(context.req.raw.body ?? []))),
  )

  app.get('/checkpoints/:name', async (context) => {
    const chunks = await checkpoints.load(context.req.param('name'))
    return new Response(ReadableStream.from(chunks), {
      headers: { 'content-type': 'application/octet-stream' },
    })
  })
  return app
}

/** Splits at fixed offsets, so that a second upload has the same chunks however the network fragments it. */
async function* inChunks(
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncIterable<Uint8Array> {
  let rest = Buffer.alloc(0)
  for await (const piece of pieces) {
    rest = Buffer.concat([rest, piece])
    for (; rest.length >= CHUNK_BYTES; rest = rest.subarray(CHUNK_BYTES)) yield rest.subarray(0, CHUNK_BYTES)
  }
  if (rest.length > 0) yield rest
}
