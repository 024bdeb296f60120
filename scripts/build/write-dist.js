import { existsSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { bundle } from './bundle.js'
import { writeDeclarations } from './declarations.js'
import { fingerprint, recordFingerprint } from './fingerprint.js'
import { dist } from './layout.js'
import { writeLicences } from './licences.js'

/**
 * Builds in the folder `scratch` first, so that a failed or interrupted build leaves dist/ as it was.
 * @param {string} scratch
 */
export async function writeDist(scratch) {
  const [next, previous] = [join(scratch, 'next'), join(scratch, 'previous')]
  for (const folder of [next, previous]) rmSync(folder, { recursive: true, force: true })
  // Taken first, so that an edit during the build causes another one.
  const sources = fingerprint()
  const [moduleIds] = await Promise.all([bundle(next), writeDeclarations(next)])
  writeLicences(next, moduleIds)
  recordFingerprint(next, sources)
  if (existsSync(dist)) renameSync(dist, previous)
  renameSync(next, dist)
  rmSync(previous, { recursive: true, force: true })
}
