<#
.SYNOPSIS
Installs the HSMCluster PKCS#11 provider in the system path.
.DESCRIPTION
Run it in this folder, in a 64-bit PowerShell as an administrator:
    powershell -ExecutionPolicy Bypass -File install.ps1 -Bundle cms.bundle -Name cryptoki.dll
Running it again replaces the library if it has changed.
.PARAMETER Bundle
A bundle from 'hsmcluster setup application --system windows' to install and test. Without one, write the cluster's nodes
into %ProgramData%\HSMCluster\provider.conf yourself.
.PARAMETER Edited
What to do with an edited provider.conf or PIN file: keep or replace. By default, it is kept while the bundle's version
stays the same.
.PARAMETER Force
Replaces an existing configuration even if the bundle fails its test, for example while the cluster is unreachable.
.PARAMETER Name
The installed file name, for applications that expect a specific vendor's library.
.PARAMETER Directory
Where to install the library, for applications that expect a vendor's directory. The default is the system directory.
.PARAMETER Account
The account of the application's service, which may then read the folder with the configuration and the private key.
SYSTEM and administrators always have access.
.PARAMETER Remove
Removes the library. The configuration stays.
#>
param(
    [ValidatePattern('^[A-Za-z0-9._-]+\.dll$')] [string] $Name = 'hsmcluster-pkcs11.dll',
    [string] $Account,
    [string] $Directory = [Environment]::SystemDirectory,
    [switch] $Remove,
    [string] $Bundle,
    [ValidateSet('keep', 'replace')] [string] $Edited,
    [switch] $Force
)
$ErrorActionPreference = 'Stop'

if (-not [Environment]::Is64BitProcess) { throw 'Start the 64-bit PowerShell: the library is for 64-bit applications.' }
$library = Join-Path $Directory $Name
if ((Test-Path $library) -and (Get-Item $library).VersionInfo.ProductName -ne 'HSMCluster') {
    throw "$library belongs to another product. Move it away first, or choose another -Name."
}
if ($Remove) {
    Remove-Item $library
    return
}
. (Join-Path $PSScriptRoot 'bundle.ps1')
if ($Bundle) { $files = Read-Bundle $Bundle }
New-Item -ItemType Directory -Force $Directory | Out-Null
# Windows locks a loaded library, and a renewed certificate must install while the application runs.
$new = Join-Path $PSScriptRoot 'hsmcluster-pkcs11.dll'
if (-not (Test-Path $library) -or (Get-FileHash $new).Hash -ne (Get-FileHash $library).Hash) { Copy-Item $new $library }

# The private key lies here, too: nobody else may read it.
$folder = Join-Path $env:ProgramData 'HSMCluster'
New-Item -ItemType Directory -Force $folder | Out-Null
$rights = @('*S-1-5-18:(OI)(CI)F', '*S-1-5-32-544:(OI)(CI)F')
if ($Account) { $rights += "${Account}:(OI)(CI)RX" }
& icacls $folder /inheritance:r /grant:r $rights | Out-Null
if ($LASTEXITCODE -ne 0) { throw "The permissions of $folder cannot be set: is '$Account' an account?" }
$configuration = Join-Path $folder 'provider.conf'
if (-not (Test-Path $configuration)) { Copy-Item (Join-Path $PSScriptRoot 'provider.conf') $configuration }

# With this the event log shows the provider's messages as they are.
$source = 'HKLM:\SYSTEM\CurrentControlSet\Services\EventLog\Application\HSMCluster'
New-Item -Force $source | Out-Null
New-ItemProperty $source -Name EventMessageFile -PropertyType ExpandString -Value '%SystemRoot%\System32\EventCreate.exe' |
    Out-Null
New-ItemProperty $source -Name TypesSupported -PropertyType DWord -Value 7 | Out-Null

"Installed: $library"
"Configuration: $configuration"
if ($Bundle) {
    exit (Install-Bundle $files $folder (Join-Path $PSScriptRoot 'hsmcluster-check.exe') $library $Edited -Force:$Force)
}
