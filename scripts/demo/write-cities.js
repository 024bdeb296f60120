// Chooses the cities that `npm start` imports by default.
import { readFileSync } from 'node:fs'
import { ALL_CITIES, SAMPLE_CITIES } from './files.js'
import { writeGenerated } from './generated.js'

const KEPT_EVERY = 100
/** The docs list the cities of Korea, and the shop features these others. */
const NAMED = /^(KR\/.*|KE\/Nairobi|NO\/Tromsø|PT\/Lisbon)$/

const byCountry = Map.groupBy(JSON.parse(readFileSync(ALL_CITIES, 'utf8')), ({ country }) => country)
const sample = [...byCountry.values()].flatMap((cities) =>
  cities.filter(({ country, name }, at) => at % KEPT_EVERY === 0 || NAMED.test(`${country}/${name}`)),
)
writeGenerated(SAMPLE_CITIES, JSON.stringify(sample), [ALL_CITIES, import.meta.filename])
