// Bundles the shop's programs, so that their five processes neither strip types nor load hundreds of files.
import { dirname, isAbsolute } from 'node:path'
import { pathToFileURL } from 'node:url'
import { rolldown } from 'rolldown'
import { BUNDLES } from './files.js'
import { writeGenerated } from './generated.js'

/** The shop's own files, the bundler's helpers and the large packages. Node loads the others, which may be native or shared with Dure. */
const BUNDLED = /^(\.\.?|@oxc-project|hono|@hono|zod)(\/|$)/

/** The shop finds its other files relative to its sources. */
const sourceLocations = {
  name: 'source-locations',
  transform: {
    filter: { code: 'import.meta.' },
    handler: (code, id) =>
      code
        .replaceAll('import.meta.dirname', () => JSON.stringify(dirname(id)))
        .replaceAll('import.meta.filename', () => JSON.stringify(id))
        .replaceAll('import.meta.url', () => JSON.stringify(pathToFileURL(id).href)),
  },
  // Inside the bundle, this optional file would load the OpenTelemetry SDK at every start.
  resolveId: {
    filter: { id: /\/sdk-traces\.ts$/ },
    handler: (id, importer) => ({ id: new URL(id, pathToFileURL(importer)).href, external: 'absolute' }),
  },
}

for (const [program, name] of BUNDLES) {
  await using build = await rolldown({
    input: program,
    platform: 'node',
    tsconfig: false,
    external: (id) => !BUNDLED.test(id) && !isAbsolute(id),
    checks: { pluginTimings: false },
    plugins: [sourceLocations],
  })
  const [{ code }] = (await build.generate({ format: 'esm', codeSplitting: false, comments: false })).output
  writeGenerated(name, code, [...(await build.watchFiles).filter(isAbsolute), import.meta.filename])
}
