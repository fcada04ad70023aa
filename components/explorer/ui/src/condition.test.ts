import { expect, test } from 'vitest'
import { matches, parseConditions } from './condition'
import { writeConditions } from './query'

test.each([
  ['duration > 2s', 'duration > 2s'],
  ['Duration>=1.5 ms', 'duration >= 1.5ms'],
  ['duration < 2 min', 'duration < 2m'],
  ['selfTime > 500 ms', 'span:selfTime > 500ms'],
  ['span:criticalTime>=1s parent:duration<2s', 'span:criticalTime >= 1s && parent:duration < 2s'],
  ['parent:kind=Client parent:name=404', 'parent:kind = client && parent:name = "404"'],
  ['parent.service=web', 'parent.resource.service.name = "web"'],
  ['parent.span."a b"=1 parent.name=x', 'parent.span."a b" = 1 && parent.name = "x"'],
  ['.parent.id=1', '.parent.id = 1'],
  ['key=value', '.key = "value"'],
  ['status=ERROR', 'status = error'],
  ['error=true', 'status = error'],
  ['kind == "server"', 'kind = server'],
  ['service=web', 'resource.service.name = "web"'],
  ['Checkout', 'resource.service.name = "checkout"'],
  ['name = GET /cart', 'name = "GET /cart"'],
  ['name=404', 'name = "404"'],
  ['http.response.status_code>=500', '.http.response.status_code >= 500'],
  ['service.version=2.4', '.service.version = "2.4"'],
  ['zip=01234', '.zip = "01234"'],
  ['span."a b" != \'x "y"\'', 'span."a b" != "x \\"y\\""'],
  ['url=/a?b=c', '.url = "/a?b=c"'],
  ['route =~ "/a\\d+"', '.route =~ "/a\\\\d+"'],
  ['user = nil', '.user = nil'],
  [
    'a=1 b="x c=2", c=true AND duration>1s && d=y z',
    '.a = 1 && .b = "x c=2" && .c = true && duration > 1s && .d = "y z"',
  ],
])('%s', (typed, traceql) => {
  expect(writeConditions(parseConditions(typed, ['checkout'])?.terms ?? [])).toBe(`{ ${traceql} }`)
})

test.each(['', 'checkout', 'GET /a?b=c', '{ .a = 1 }', 'two words'])('"%s" is no condition', (typed) => {
  expect(parseConditions(typed)).toBeNull()
})

test.each([
  ['duration > 2', 'unit'],
  ['span:selfTime > 2', 'unit'],
  ['parent:status=500', 'error, ok, unset'],
  ['status=500', 'error, ok, unset'],
  ['key =', 'Add a value'],
  ['key = "x', 'closing quote'],
  ['a=1 || b=2', 'TraceQL'],
])('%s is refused with the reason', (typed, reason) => {
  expect(parseConditions(typed)?.error).toContain(reason)
})

test.each([
  ['duration > 1m30s', 91e9, true],
  ['duration > 2s', 2e9, false],
  ['code >= 500', '503', true],
  ['code < 500', '', false],
  ['a != x', undefined, false],
  ['a = nil', undefined, true],
  ['a =~ (?i)get.*', 'GET /', true],
  ['a =~ get', 'get /', false],
  ['a !~ get', 'put', true],
  ['status=error', 'error', true],
])('%s with %s is %s', (typed, value, expected) => {
  expect(matches(parseConditions(typed)!.terms![0]!, value)).toBe(expected)
})
