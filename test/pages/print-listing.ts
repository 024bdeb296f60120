// `node test/pages/print-listing.ts NAME` prints a listing for the documentation site.
import { listings } from './listings.ts'

const name = process.argv[2] ?? ''
const list = listings[name]
if (list === undefined) {
  throw new Error(`there is no listing "${name}"; use one of ${Object.keys(listings).join(', ')}`)
}
process.stdout.write(await list())
