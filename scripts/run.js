// `node scripts/run.js SCRIPT [ARGUMENT …]`: installs what is missing and runs the script on the sources.
import { launch } from './launch.js'
import { useSources } from './use-sources.js'

const [script, ...args] = process.argv.slice(2)
if (script === undefined) {
  process.stderr.write('dure: say which script to run: node scripts/run.js SCRIPT [ARGUMENT …]\n')
  process.exit(64)
}
await useSources()
await launch(script, args)
