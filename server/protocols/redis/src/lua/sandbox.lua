-- Builds what scripts see, once for each state, from Lua's libraries and those in Rust. Scripts of different users follow each other
-- in a state, so none can change a table that another will read.
--
-- A function of Rust takes a list of any length as a table and a count, because `mlua` can hold only some thousand values.

local native = ...
local concat, insert, remove, sort = table.concat, table.insert, table.remove, table.sort
local command, is_ending, plain_error, patterns = native.command, native.is_ending, native.plain_error, native.patterns
local pcall, rawset, rep, search, select, sub, type, unpack = pcall, rawset, string.rep, patterns.search, select, string.sub, type, unpack

-- The time of a call of C counts only when it returns. These bounds keep such calls short.
local SHIFTED_LENGTH_MAX = 2 ^ 24
local UNWATCHED_SORT_LENGTH_MAX = 256
-- Lua's own limit. It checks that with a sum that can overflow.
local UNPACKED_COUNT_MAX = 8000

local is_protected = {}

local function refuse_change() error("Attempt to modify a readonly table", 2) end

local function protected(contents)
    local proxy = setmetatable({}, { __index = contents, __newindex = refuse_change, __metatable = false })
    is_protected[proxy] = true
    return proxy
end

-- Errors

-- Redis gives the text of an error reply that was raised as a table.
local function caught(has_succeeded, ...)
    if has_succeeded then return true, ... end
    local problem = ...
    if is_ending() then error(problem, 0) end
    if type(problem) == "table" and type(rawget(problem, "err")) == "string" then return false, problem.err end
    return false, plain_error(problem)
end

local function protected_call(...) return caught(pcall(...)) end

local function handled(handler, has_succeeded, ...)
    if has_succeeded then return true, ... end
    local problem = ...
    if is_ending() then error(problem, 0) end
    return false, (select(2, protected_call(handler, plain_error(problem))))
end

-- Strings

string.find, string.match, string.dump = patterns.find, patterns.match, nil

function string.rep(text, count) return text == "" and "" or rep(text, count) end

function string.gmatch(text, pattern)
    local from = 1
    local function advance(first, last, ...)
        if not first then return end
        from = (last < first and first or last) + 1
        return ...
    end
    return function() return advance(search(text, pattern, from, false)) end
end
string.gfind = string.gmatch

function string.gsub(text, pattern, replacement, count_max)
    local kind = type(replacement)
    text, count_max = sub(text, 1), count_max and count_max - count_max % 1 or math.huge
    if kind == "string" or kind == "number" then return patterns.replace(text, pattern, replacement, count_max) end
    if kind ~= "table" and kind ~= "function" then error("bad argument #3 to 'gsub' (string/function/table expected)", 2) end
    local is_anchored = sub(pattern, 1, 1) == "^"
    if is_anchored then pattern, count_max = sub(pattern, 2), math.min(count_max, 1) end
    local parts, count, uncopied, from = {}, 0, 1, 1
    local function replace(first, last, ...)
        if not first then return false end
        local value
        if kind == "table" then value = replacement[...] else value = replacement(...) end
        if value and type(value) ~= "string" and type(value) ~= "number" then error("invalid replacement value (a " .. type(value) .. ")", 3) end
        parts[2 * count + 1], parts[2 * count + 2] = sub(text, uncopied, first - 1), value or sub(text, first, last)
        count, uncopied, from = count + 1, last + 1, (last < first and first or last) + 1
        return true
    end
    while count < count_max and replace(search(text, pattern, from, is_anchored)) do end
    return concat(parts) .. sub(text, uncopied), count
end

getmetatable("").__metatable = false

-- Tables

-- A sparse table can have an enormous length.
local function check_changeable(list)
    if is_protected[list] then refuse_change() end
    if type(list) == "table" and #list > SHIFTED_LENGTH_MAX then error("the table is too long", 3) end
end

function table.insert(list, ...)
    check_changeable(list)
    if select("#", ...) == 2 and (tonumber((...)) or 0) < -SHIFTED_LENGTH_MAX then error("the position is out of bounds", 2) end
    return insert(list, ...)
end

function table.remove(list, ...)
    check_changeable(list)
    return remove(list, ...)
end

local function is_less(left, right) return left < right end

function table.sort(list, precedes)
    check_changeable(list)
    if #list <= UNWATCHED_SORT_LENGTH_MAX then return sort(list, precedes) end
    return sort(list, precedes and function(left, right) return precedes(left, right) end or is_less)
end

-- They call a function of C for each item, without an instruction in between.
function table.foreach(items, visit)
    for key, item in pairs(items) do
        local result = visit(key, item)
        if result ~= nil then return result end
    end
end

function table.foreachi(list, visit)
    for place = 1, #list do
        local result = visit(place, list[place])
        if result ~= nil then return result end
    end
end

local function checked_unpack(list, first, last)
    local low, high = tonumber(first or 1), tonumber(last or #list)
    if not (low > -2 ^ 31 and high < 2 ^ 31 - 1 and high - low < UNPACKED_COUNT_MAX) then error("too many results to unpack", 2) end
    return unpack(list, low, high)
end

-- Redis's libraries

math.random, math.randomseed = native.random.random, native.random.randomseed

local bit = native.bit
for _, name in ipairs { "band", "bor", "bxor" } do
    local combine = bit[name]
    bit[name] = function(first, ...)
        local bits, others = bit.tobit(first), { ... }
        for place = 1, select("#", ...) do bits = combine(bits, others[place]) end
        return bits
    end
end

local function unpack_limit(bytes, count_max, offset)
    local rest, values, count = native.cmsgpack.unpack(bytes, count_max, offset)
    return rest, checked_unpack(values, 1, count)
end

local cmsgpack = {
    pack = function(...) return native.cmsgpack.pack({ ... }, select("#", ...)) end,
    unpack = function(bytes) return select(2, unpack_limit(bytes, math.huge)) end,
    unpack_one = function(bytes, offset) return unpack_limit(bytes, 1, offset) end,
    unpack_limit = function(bytes, count_max, offset)
        -- To Redis, neither a limit nor an offset means all values, without the offset of the rest.
        if count_max == 0 and (offset or 0) == 0 then return select(2, unpack_limit(bytes, math.huge)) end
        return unpack_limit(bytes, count_max, offset)
    end,
}

local encode = native.cjson.encode
function native.cjson.encode(...)
    if select("#", ...) ~= 1 then error("bad argument #1 to 'encode' (expected 1 argument)", 2) end
    return encode(...)
end

local redis = protected {
    call = function(...) return command({ ... }, select("#", ...), true) end,
    pcall = function(...) return command({ ... }, select("#", ...), false) end,
    error_reply = function(text)
        -- Redis drops a leading minus, and gives a single word a code.
        local bare = string.gsub(text, "^%-", "")
        return { err = string.find(bare, " ", 1, true) and bare or "ERR " .. bare }
    end,
    status_reply = function(text) return { ok = text } end,
    sha1hex = native.sha1hex,
    replicate_commands = function() return true end,
    log = function() end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
}

local globals = {
    redis = redis, server = redis, bit = protected(bit), cjson = protected(native.cjson), cmsgpack = protected(cmsgpack),
    math = protected(math), string = protected(string), table = protected(table),
    assert = assert, error = error, ipairs = ipairs, next = next, pairs = pairs, rawequal = rawequal, rawget = rawget, select = select,
    getmetatable = getmetatable, setmetatable = setmetatable, tonumber = tonumber, tostring = tostring, type = type,
    _VERSION = _VERSION,
    pcall = protected_call,
    unpack = checked_unpack,
    -- Lua's own would run the handler with the hook off.
    xpcall = function(body, handler) return handled(handler, pcall(body)) end,
    rawset = function(target, key, value)
        if is_protected[target] then refuse_change() end
        return rawset(target, key, value)
    end,
}
setmetatable(globals, {
    __index = function(_, name) error("'" .. tostring(name) .. "' is not defined, or not supported in scripts", 2) end,
})

local function run(script, keys, arguments)
    globals.KEYS, globals.ARGV = keys, arguments
    local has_succeeded, result = protected_call(script)
    globals.KEYS, globals.ARGV = false, false
    if has_succeeded then return true, result end
    return false, tostring(result)
end

return protected(globals), run
