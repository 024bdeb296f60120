/** A client process of the `blobs` benchmark. Its arguments are a task, the store's address and a size in MB. */
import { readFileSync } from 'node:fs'
import { openAt } from '../contenders/dure/open-at.ts'
import { blobSource, MB } from './blob-source.ts'

const [task, address, sizeMB] = process.argv.slice(2)
let isStopped = false
process.on('message', () => (isStopped = true)).on('disconnect', () => process.exit())

{
  await using dure = await openAt(address!)
  const blobs = dure.blobs('bench', { graceMs: 0 })
  let startMs: number | undefined
  const onProgress = (): void => {
    if (startMs === undefined && task === 'upload') process.send!(0)
    startMs ??= performance.now()
  }
  const { sizeBytes } = await blobs.put(
    'blob',
    blobSource(Number(sizeMB), () => isStopped),
    { onProgress },
  )
  let figure = sizeBytes / MB / ((performance.now() - startMs!) / 1_000)
  if (task === 'upload' && !isStopped) throw new Error('the upload ended before the measurement did')
  if (task === 'memory') {
    let readBytes = 0
    for await (const chunk of (await blobs.get('blob'))!.stream()) readBytes += chunk.length
    if (readBytes !== Number(sizeMB) * MB) throw new Error(`read ${readBytes} bytes of ${sizeMB} MB`)
    // Unlike `maxRSS`, this peak does not include that of the parent at the fork.
    figure = (1_024 * Number(/^VmHWM:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))![1])) / MB
  }
  await blobs.delete('blob')
  process.send!(figure)
}
process.disconnect!()
