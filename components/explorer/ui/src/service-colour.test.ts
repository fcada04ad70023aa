import { expect, test } from 'vitest'
import { distinguish, serviceColour } from './service-colour'

test('the services of a page get different colours, however many the browser has seen', () => {
  const all = Array.from({ length: 100 }, (_, i) => `s${i}`)
  const shown = all.filter((service) => serviceColour(service) === 3)
  expect(shown).toHaveLength(10)
  distinguish(shown)
  expect(new Set(shown.map(serviceColour)).size).toBe(10)
  expect(serviceColour(shown[0]!)).toBe(3)
})
