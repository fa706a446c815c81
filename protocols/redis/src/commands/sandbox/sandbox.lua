-- Runs a client's script, in a state of its own. Values come from Rust in RESP 2. A command is yielded as its words, and the result is
-- returned as a list of strings, each with its RESP tag in front.

-- The script can change the library tables.
local find, format, gsub, match, rep, sub = string.find, string.format, string.gsub, string.match, string.rep, string.sub
local gmatch, modf, tointeger, unpack, yield = string.gmatch, math.modf, math.tointeger, table.unpack, coroutine.yield

local MATCH_STEPS_MAX = 1e9

local function decode(text, at)
    local tag, line, after = match(text, "^(.)([^\r]*)\r\n()", at)
    if tag == "+" then return { ok = line }, after end
    if tag == "-" then return { err = line }, after end
    local number = tonumber(line)
    if tag == ":" then return number, after end
    if number < 0 then return false, after end
    if tag == "$" then return sub(text, after, after + number - 1), after + number + 2 end
    local items = {}
    for index = 1, number do items[index], after = decode(text, after) end
    return items, after
end

local function encode(value, out)
    local kind, at = type(value), #out + 1
    if kind == "string" then out[at] = "$" .. value
    elseif kind == "number" then out[at] = format(":%d", (modf(value)))
    elseif kind ~= "table" then out[at] = value == true and ":1" or "_"
    elseif type(value.err) == "string" then out[at] = "-" .. value.err
    elseif type(value.ok) == "string" then out[at] = "+" .. value.ok
    elseif value.map or value.set or value.double then error("ERR RESP 3 types are not supported in scripts", 0)
    else
        out[at] = "*0"
        for index, item in ipairs(value) do
            encode(item, out)
            out[at] = "*" .. index
        end
    end
    return out
end

local function try(...)
    local words = { ... }
    for index = 1, select("#", ...) do
        local word = words[index]
        if type(word) == "number" then words[index] = format(tointeger(word) and "%d" or "%.17g", word)
        elseif type(word) ~= "string" then return { err = "ERR Command arguments must be strings or integers" } end
    end
    if #words == 0 then return { err = "ERR a command needs a name" } end
    return (decode(yield(unpack(words)), 1))
end

-- Nothing interrupts a C function, so a match is refused if it could backtrack for too long.
for _, name in ipairs { "find", "gmatch", "gsub", "match" } do
    local original = string[name]
    string[name] = function(text, pattern, ...)
        local length, steps, loops = #tostring(text), #tostring(pattern), 1
        if not (name == "find" and ({ ... })[2]) then
            local bare = gsub(pattern, "%%(.)", function(it) return find(it, "[b%d]") and "*" or "x" end)
            steps = steps * 2 ^ select(2, gsub(bare, "%?", ""))
            loops = select(2, gsub(bare, "[*+-]", "")) + (name ~= "gmatch" and find(bare, "^^") and 0 or 1)
        end
        for loop = 1, loops do steps = steps * (length + loop) / loop end
        if steps > MATCH_STEPS_MAX then error("the pattern is too complex for a text of this length", 2) end
        return original(text, pattern, ...)
    end
end
function string.rep(text, count) return text == "" and "" or rep(text, count) end
string.dump, table.move = nil, nil
-- A sparse table can have an enormous length, over which these would loop.
for _, name in ipairs { "insert", "remove", "sort" } do
    local original = table[name]
    table[name] = function(list, ...)
        if #list > 1 << 24 then error("the table is too long", 2) end
        return original(list, ...)
    end
end

-- Scripts are written for Lua 5.1.
function table.getn(list) return #list end
function math.pow(base, exponent) return base ^ exponent end
math.mod = math.fmod
local INFINITIES = { inf = math.huge, ["+inf"] = math.huge, ["-inf"] = -math.huge }
local function as_number(value, ...) return tonumber(value, ...) or INFINITIES[value] end
for _, name in ipairs { "max", "min" } do
    local original = math[name]
    math[name] = function(...)
        local numbers = { ... }
        for index = 1, select("#", ...) do numbers[index] = as_number(numbers[index]) or error("number expected", 2) end
        return original(unpack(numbers))
    end
end

local function number_text(value) return type(value) == "number" and format("%.14g", value) or value end
local concat = table.concat
function table.concat(list, separator, first, last)
    local items = {}
    first, last = first or 1, last or #list
    for index = first, last do items[index] = number_text(list[index]) or error("the list has a value that is no text", 2) end
    return concat(items, number_text(separator), first, last)
end
function string.format(pattern, ...)
    local values, index = { ... }, 0
    for letter in gmatch(pattern, "%%[^%a%%]*(.?)") do
        index = index + (letter == "%" and 0 or 1)
        local value = values[index]
        if letter == "s" or letter == "q" then values[index] = number_text(value)
        elseif find(letter, "[cdioxX]") and tonumber(value) then values[index] = modf(value) end
    end
    return format(pattern, unpack(values, 1, select("#", ...)))
end
-- `a .. b` arrives as `a .. __concat .. b`, which is evaluated from the right (see source.rs).
local right_operand
local function operand_text(value)
    if type(value) == "string" then return value end
    return type(value) == "number" and number_text(value) or error(format("attempt to concatenate a %s value", type(value)), 3)
end
local joining = setmetatable({}, { __concat = function(left) return operand_text(left) .. right_operand end })
local concatenation = setmetatable({}, {
    __concat = function(_, right)
        right_operand = operand_text(right)
        return joining
    end,
})

local function strict(names)
    local function refuse(_, name) error(format("'%s' is not defined, or not supported in scripts", name), 2) end
    return setmetatable(names, { __index = refuse, __newindex = refuse })
end

local redis = strict {
    pcall = try,
    call = function(...)
        local reply = try(...)
        if type(reply) == "table" and reply.err then error(reply.err, 0) end
        return reply
    end,
    error_reply = function(text) return { err = text } end,
    status_reply = function(text) return { ok = text } end,
    replicate_commands = function() return true end,
    log = function() end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
}

-- A whole number becomes an integer, which is how Redis's libraries encode it.
local function normalise(number) return tointeger(number) or number end

-- Without keys, the script is only compiled.
local source, seed, keys, arguments, libraries = unpack((decode(..., 1)))
math.randomseed(seed)
-- Finalizers and the handlers of `xpcall` could run with the hook off, so there are neither.
local globals = {
    KEYS = keys, ARGV = arguments, redis = redis, server = redis, math = math, string = string, table = table,
    assert = assert, error = error, ipairs = ipairs, next = next, pairs = pairs, pcall = pcall, rawequal = rawequal, rawget = rawget,
    rawset = rawset, select = select, tonumber = as_number, unpack = unpack,
    type = function(value) return type(value) == "thread" and "userdata" or type(value) end,
    tostring = function(value) return tostring(number_text(value)) end,
    __concat = concatenation,
}
-- Their patterns take linear time, so they get the functions without the guard.
local original = { find = find, gsub = gsub, match = match, utf8_char = utf8.char }
for index = 1, #libraries, 2 do
    local name = libraries[index]
    globals[name] = strict(load(libraries[index + 1], "=" .. name, "t")(original, normalise))
end
local script, problem = load(source, "=user_script", "t", strict(globals))
if not script then return "-ERR Error compiling script: " .. problem end

local is_done, result = pcall(function() return encode(keys and script(), {}) end)
if is_done then return unpack(result) end
result = tostring(type(result) == "table" and result.err or result)
return (find(result, "^%u+ ") and "-" or "-ERR ") .. result
